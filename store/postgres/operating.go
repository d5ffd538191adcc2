package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/pgshared/beside"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/admin"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/relay"
)

// ErrPromotion means that the server's promotion time is unknown: it was never promoted, or has restarted since.
var ErrPromotion = relay.ErrPromotion

// ErrRelaysRun means that an outbox can't be reset while relays publish it.
var ErrRelaysRun = relay.ErrRelaysRun

// SplitOutbox gives the outbox of a promoted copy its own identity, for when the old primary stays in service. With a
// shared identity, their relays would fence each other. Messages pending at the promotion are dropped, since the old
// primary publishes them; messages written to the copy since then are published. Stop all relays of the copy first.
//
// If promoted is zero, SplitOutbox asks the server, which remembers its promotion until it restarts,
// and returns [ErrPromotion] if the time is unknown. In that case, pass a time between the last write
// replicated from the old primary and the first write to the copy.
func (l *ledger) SplitOutbox(ctx context.Context, order store.Order, promoted time.Time) error {
	return relay.Split(ctx, &l.relayPart, order, promoted)
}

// Restored reports whether the outbox has messages and relays refuse it with [store.ErrRestored].
func (l *ledger) Restored(ctx context.Context) (restored bool, err error) {
	return relay.Restored(ctx, &l.relayPart)
}

// Home returns a text that a replica shares with its primary, and a restored dump does not. A service notices a restore by it.
func (l *ledger) Home(ctx context.Context) (string, error) {
	return admin.Home(ctx, &l.adminPart)
}

// Expire deletes the next chunk of old messages, letters or entries of the trail; see [store.Expiring]. Published
// messages need the privileges of [store.UseRelay] or [store.UseEraser], and the others those of the latter.
func (l *ledger) Expire(ctx context.Context, order store.ExpiryOrder) (done store.Expired, err error) {
	if err := order.Validate(); err != nil {
		return done, fmt.Errorf("expire: %w", err)
	}
	if order.Part == store.SweepPublished {
		done, err = relay.Expire(ctx, &l.relayPart, order)
	} else {
		done.Swept, err = admin.Expire(ctx, &l.adminPart, order)
	}
	if errors.Is(err, store.ErrNoRights) {
		err = cmp.Or(l.Check(ctx, store.UseEraser), err)
	}
	if errors.Is(err, store.ErrRestored) || errors.Is(err, store.ErrNoRights) {
		return done, fmt.Errorf("expire: %w", err)
	}
	return done, db.Unavailable("expire", err)
}

// Grants returns the GRANT statements that give role exactly the privileges needed for uses. Each is one line, to
// be run by the owner of the tables or an administrator. Names are quoted, so role may have any name. schema is as
// in [Config]. Without uses, it covers a program that is service, relay and sweeper in one.
//
// Migrations pass these rights on to the tables that they add.
func Grants(schema, role string, uses ...store.Use) ([]string, error) {
	config, err := Config{Schema: schema}.withDefaults()
	if err != nil {
		return nil, fmt.Errorf("print grants: %w", err)
	}
	return admin.Grants(config.Schema, role, uses...)
}

// Command returns a oncebox command line, with --schema if needed; see [store.Advising].
func (l *ledger) Command(arguments ...string) string { return db.Command(l.db.Schema, arguments...) }

const tooManyConnections = "53300" // SQLSTATE

// probeWait is how long a probe waits for a connection of the pool.
const probeWait = 100 * time.Millisecond

// Probe checks that the store is usable; see [store.Probing]. If the pool has no free connection, it
// opens a temporary one.
func (s *Store) Probe(ctx context.Context) error {
	err := s.probe(ctx)
	if db.SQLState(err) == tooManyConnections && s.pool.Stat().AcquiredConns() > 0 { // the open connections still work
		return nil
	}
	return db.Unanswered("probe", s.db.Explain(err))
}

func (s *Store) probe(ctx context.Context) error {
	ask := func(on db.PgxQuerier, conn *pgx.Conn) error {
		if _, err := s.from.DefaultsOf(ctx, conn); err != nil { // detects an old primary
			return err
		}
		return admin.Probe(ctx, &s.adminPart, db.PgxSession{On: on})
	}
	waiting, cancel := context.WithTimeout(ctx, probeWait)
	pooled, err := s.pool.Acquire(waiting)
	cancel()
	if err == nil {
		defer pooled.Release()
		return ask(pooled, pooled.Conn())
	}
	config := s.pool.Config()
	own, err := beside.Connect(ctx, config)
	if err != nil {
		return err
	}
	defer beside.Close(ctx, own.PgConn())
	if config.AfterConnect != nil { // it may take a role
		if err := config.AfterConnect(ctx, own); err != nil {
			return err
		}
	}
	return ask(own, own)
}
