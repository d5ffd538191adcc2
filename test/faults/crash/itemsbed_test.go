//go:build failpoint && !noredis && !nodynamodb

package crash_test

import (
	"context"
	"crypto/rand"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/test/random/races/rig"
)

func init() {
	openers[onRedis] = func(s site) (consumer.LeasedStore, tables, error) { // which has no tables
		st, err := rig.OpenRedis(s.DSN, s.Schema)
		return st, nil, err
	}
	openers[onDynamoDB] = func(s site) (consumer.LeasedStore, tables, error) {
		st, err := s.openDynamoDB()
		return st, dynamoTables{db: st}, err
	}
}

// roleLedger reads a site through the roles of its store.
type roleLedger struct {
	ledger // is nil: what sagas and batches need is missing
	at     site
	store  interface {
		store.Base
		store.RecordLister
		store.DeadLetters
	}
}

func (l *roleLedger) site() site { return l.at }

func (l *roleLedger) state(t *testing.T, order string) store.RecordState {
	t.Helper()
	id, err := dedup.NewClaimID("payments", dedup.Key{Scope: dedup.Global, ID: order})
	require.NoError(t, err)
	found, err := l.store.FindRecord(t.Context(), id)
	require.NoError(t, err)
	return found
}

func (l *roleLedger) record(t *testing.T, order string) (class, reason string) {
	found := l.state(t, order)
	return string(found.Record.Failure), found.Reason
}

func (l *roleLedger) letters(t *testing.T) map[string]int {
	t.Helper()
	all, err := l.store.Letters(t.Context(), "billing", orders)
	require.NoError(t, err)
	classes := make(map[string]int)
	for _, one := range all {
		classes[string(one.Class)]++
	}
	return classes
}

// redisLease is that of workers on Redis, whose clock a test can't move.
const redisLease = 5 * time.Second

// redisLedger is a prefix of the test's own.
type redisLedger struct{ *roleLedger }

func openTillOnRedis(t *testing.T) *till {
	t.Helper()
	at := site{Kind: onRedis, DSN: os.Getenv(rig.RedisVariable), Schema: rig.Name()}
	st, err := rig.OpenRedis(at.DSN, at.Schema)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, st.Remove(t.Context())) })
	b := openTillOn(t, redisLedger{&roleLedger{at: at, store: st}})
	b.lease = redisLease
	return b
}

// completed is 1 if an order's record is. Redis has no other place where it counts as paid.
func (l redisLedger) completed(t *testing.T, order string) int {
	if l.state(t, order).Record.Status == dedup.Completed {
		return 1
	}
	return 0
}

// advance waits until the leases that are held now have run out.
func (l redisLedger) advance(t *testing.T, _ time.Duration) {
	t.Helper()
	began, err := l.store.Now(t.Context())
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		now, err := l.store.Now(t.Context())
		return err == nil && now.Sub(began) > redisLease+time.Second/2
	}, patience, 50*time.Millisecond)
}

func (s site) openDynamoDB() (*rig.DynamoDB, error) {
	db, err := rig.OpenDynamoDB(s.DSN, dynamodb.Config{Table: s.Schema, SkewBuffer: time.Second})
	if err == nil {
		db.Wire.Skew(s.Ahead)
	}
	return db, err
}

// dynamoTables only note effects.
type dynamoTables struct {
	tables
	db *rig.DynamoDB
}

// note has no condition: what runs twice is there twice.
func (d dynamoTables) note(ctx context.Context, effect string) error {
	return dynamodb.Add(ctx, d.db.Put(rand.Text(), effect))
}

// dynamoLedger is two tables of the test's own.
type dynamoLedger struct {
	*roleLedger
	db *rig.DynamoDB
}

func inDynamoDB(t *testing.T) dynamoLedger {
	t.Helper()
	at := site{Kind: onDynamoDB, DSN: os.Getenv(dynamotest.Variable), Schema: rig.Name()}
	db, err := at.openDynamoDB()
	require.NoError(t, err)
	require.NoError(t, db.Create(t.Context()))
	t.Cleanup(func() { require.NoError(t, db.Remove(t.Context())) })
	return dynamoLedger{&roleLedger{at: at, store: db}, db}
}

// written has no order here.
func (l dynamoLedger) written(t *testing.T) []string {
	t.Helper()
	effects, err := l.db.Notes(t.Context())
	require.NoError(t, err)
	return effects
}

// advance moves the clock for the workers that start from now on. One that is frozen goes on to believe in its lease.
func (l dynamoLedger) advance(_ *testing.T, by time.Duration) { l.at.Ahead += by }
