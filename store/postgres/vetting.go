package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
)

// ErrUnsafeDatabase means that the store refuses to use a database, because it can't reliably detect duplicates or its
// results can't be parsed. The error text gives the reason. Until it is fixed, no message is handled or dead-lettered.
var ErrUnsafeDatabase = db.ErrUnsafeDatabase

var (
	errTakenTwice  = errors.New("it lets the same claim be taken twice; is the primary key of inbox missing?")
	errNotTaken    = errors.New("it does not give back a claim that was taken")
	errDistributed = errors.New("it is the coordinator of a Citus cluster with workers, which commits their rows apart from the claim: " +
		"connect to the worker that has the rows, or say by Config.NothingDistributed that handlers write to no distributed table")
)

// Statements that look for Citus. The second is for databases that have its tables.
const (
	knowsCitus = `SELECT to_regclass('pg_catalog.pg_dist_node') IS NOT NULL`
	hasWorkers = `
SELECT EXISTS (SELECT FROM pg_catalog.pg_dist_local_group WHERE groupid = 0)
   AND EXISTS (SELECT FROM pg_catalog.pg_dist_node WHERE groupid <> 0)`
)

// vetting is what vet has found out.
type vetting struct {
	passed atomic.Bool
	room   atomic.Int32 // see MaxBatch; 0 until the database has passed
	narrow atomic.Bool  // see refusesCharacters
}

// errVetted rolls back the transaction of a successful check.
var errVetted = errors.New("database is well")

// vet refuses a database that can't recognise a duplicate. It takes one claim twice, in a transaction that
// is rolled back, and does so until the database has passed once.
func (l *ledger) vet(ctx context.Context, consumer int16) error {
	if l.vetting.passed.Load() {
		return nil
	}
	var claim dedup.ClaimID
	var room int32
	var own identity
	var narrow bool
	_, _ = rand.Read(claim[:]) // it never fails
	err := l.db.Transaction(ctx, func(on db.Session) error {
		if err := l.refuseWorkers(ctx, on); err != nil {
			return err
		}
		if err := l.db.RefuseOldSchema(ctx, on); err != nil {
			return err
		}
		if err := db.RefuseForms(ctx, on); err != nil {
			return err
		}
		for _, wrong := range []error{errNotTaken, errTakenTwice} {
			taken, err := runSteps(ctx, on, l.claimSteps(store.Claim{ID: claim}, consumer, false))
			if err != nil {
				return err
			}
			if taken != (wrong == errNotTaken) {
				return fmt.Errorf("%w: %w", ErrUnsafeDatabase, wrong)
			}
		}
		if err := on.Row(ctx, readRoom, nil, &room); err != nil {
			return err
		}
		if err := on.Row(ctx, readRole, nil, &own.user, &own.role); err != nil {
			return err
		}
		if err := on.Row(ctx, refusesCharacters, nil, &narrow); err != nil {
			return err
		}
		if err := relay.Sender(&l.relayPart).Look(ctx, on); err != nil {
			return err
		}
		return errVetted
	})
	switch {
	case errors.Is(err, errVetted):
		l.vetting.room.Store(room)
		l.vetting.narrow.Store(narrow)
		l.roles.own.Store(&own)
		l.vetting.passed.Store(true)
		return nil
	case db.SQLState(err) == db.InsufficientPrivilege:
		return nil // a role that may take no claims is stopped by its first one
	}
	return err
}

func (l *ledger) refuseWorkers(ctx context.Context, on db.Session) error {
	if l.nothingDistributed {
		return nil
	}
	found := false
	if err := on.Row(ctx, knowsCitus, nil, &found); err != nil || !found {
		return err
	}
	if err := on.Row(ctx, hasWorkers, nil, &found); err != nil || !found {
		return err
	}
	return fmt.Errorf("%w: %w", ErrUnsafeDatabase, errDistributed)
}

// refusesCharacters reports whether a session may be refused text that is valid UTF-8. Where nothing is converted, and
// a character is a byte, all bytes pass as they are.
const refusesCharacters = `
SELECT server NOT IN ('UTF8', 'SQL_ASCII')
   AND (server <> current_setting('client_encoding') OR pg_encoding_max_length(pg_char_to_encoding(server)) > 1)
FROM current_setting('server_encoding') AS server`
