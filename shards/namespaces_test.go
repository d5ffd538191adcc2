package shards_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// tenant is a database in which the same intents can be handled again and again. Its clock stands still, so its sagas
// all begin in the same microsecond.
type tenant struct {
	*pgtest.DB
	t *testing.T
}

func newTenant(t *testing.T) tenant {
	one := tenant{pgtest.Migrated(t), t}
	one.exec(`CREATE OR REPLACE FUNCTION oncebox.clock() RETURNS timestamptz LANGUAGE sql AS $$ SELECT timestamptz '2026-01-01 00:00Z' $$`)
	return one
}

func (n tenant) in(sql string) string { return strings.ReplaceAll(sql, "oncebox.", n.Schema+".") }

func (n tenant) exec(sql string) {
	n.t.Helper()
	_, err := n.Pool.Exec(n.t.Context(), n.in(sql))
	require.NoError(n.t, err)
}

// loseWork leaves what a backup from before the intents would have.
func (n tenant) loseWork() {
	n.exec(`TRUNCATE oncebox.inbox, oncebox.outbox, oncebox.idempotency_store, oncebox.provider_key, oncebox.saga, oncebox.saga_timer, oncebox.saga_log`)
}

type backend interface {
	store.Inbox
	consumer.LeasedStore
	saga.Store
	store.Batches
	store.Appender
}

// as returns a store as the program of a database with that name has it.
func (n tenant) as(name string) backend {
	pool, err := shards.Database{Name: name, Address: n.DSN, Connections: 4}.Pool(n.t.Context())
	require.NoError(n.t, err)
	n.t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: n.Schema})
	require.NoError(n.t, err)
	return st
}

func (n tenant) onSQL(namespace string) backend {
	db := stdlib.OpenDBFromPool(n.Pool)
	n.t.Cleanup(func() { _ = db.Close() })
	st, err := postgres.NewSQL(db, postgres.Config{Schema: n.Schema, Namespace: namespace})
	require.NoError(n.t, err)
	return st
}

func order(id string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: id} }

func sends(st backend, topic string) func(context.Context) error {
	return func(ctx context.Context) error { return st.Append(ctx, store.Message{Topic: topic}) }
}

// derive handles intents in every way, and returns all that leaves the database, by way.
func (n tenant) derive(st backend) map[string]string {
	derived := make(map[string]string)
	n.claim(st)
	n.pay(st, derived)
	derived["command key"] = n.command(st)
	rows, _ := n.Pool.Query(n.t.Context(), n.in(`SELECT topic, message_id FROM oncebox.outbox`))
	var topic, id string
	_, err := pgx.ForEachRow(rows, []any{&topic, &id}, func() error { derived[topic] = id; return nil })
	require.NoError(n.t, err)
	return derived
}

func (n tenant) claim(st backend) {
	t, ctx := n.t, n.t.Context()
	claim := func(id string) store.Claim {
		made, err := dedup.NewClaimID("billing", order(id))
		require.NoError(t, err)
		return store.Claim{ID: made, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}}
	}
	unit, _, err := st.Begin(ctx, claim("1"))
	require.NoError(t, err)
	require.NoError(t, sends(st, "single")(unit.Context(ctx)))
	var next store.Unit
	if onward, is := unit.(store.Onward); is {
		next, err = onward.CommitAndBegin(ctx, claim("2"))
	} else {
		err = unit.Commit(ctx)
	}
	if err == nil && next == nil {
		next, _, err = st.Begin(ctx, claim("2"))
	}
	require.NoError(t, err)
	require.NoError(t, errors.Join(sends(st, "next")(next.Context(ctx)), next.Commit(ctx)))
	batch, _, err := st.BeginBatch(ctx, []store.Claim{claim("3"), claim("4")})
	require.NoError(t, err)
	for number, topic := range []string{"first of a batch", "second of a batch"} {
		require.NoError(t, sends(st, topic)(batch.Context(ctx, number)))
		_, err = batch.Done(number)
		require.NoError(t, err)
	}
	require.NoError(t, batch.Commit(ctx))
}

func (n tenant) pay(st backend, derived map[string]string) {
	t := n.t
	lost := errors.New("the answer is lost")
	var sent string // the reference of the last call
	ask := func(topic string) consumer.ReconcilerFunc {
		return func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
			reference, err := provider.Reference(ctx)
			require.Equal(t, sent, reference, "a reconciler seeks what the handler has sent")
			return consumer.TookEffect(store.Answer{}, "found"), errors.Join(err, consumer.Settle(ctx, sends(st, topic)))
		}
	}
	payments, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Reconcile(ask("recovered")),
	})
	require.NoError(t, err)
	pay := func(id string, ends error) error {
		_, err := payments.Do(t.Context(), consumer.Request{Key: order(id)}, func(ctx context.Context) (_ store.Answer, err error) {
			attempt, err := provider.Begin(ctx, provider.Square(), provider.AttemptConfig{Operation: "pay", Parameters: map[string]dedup.Value{"amount": dedup.Int(5)}})
			require.NoError(t, err)
			sent, err = provider.Reference(ctx)
			derived["provider key "+id], derived["reference "+id] = attempt.Key(), sent
			return store.Answer{}, errors.Join(err, ends, consumer.Settle(ctx, sends(st, "settled")))
		})
		return err
	}
	require.NoError(t, pay("1", nil))
	require.ErrorIs(t, pay("2", lost), lost)
	require.NoError(t, pay("2", nil))
	require.ErrorIs(t, pay("3", lost), lost)
	n.exec(`UPDATE oncebox.idempotency_store SET locked_until = locked_until - interval '1 day'`)
	later, err := consumer.NewReconciliation(payments, consumer.ReconciliationConfig{Ask: ask("reconciled")})
	require.NoError(t, err)
	resolved, err := later.Once(t.Context())
	require.NoError(t, err)
	require.Equal(t, 1, resolved)
}

// command lets a saga send a command, answers it, and returns its key.
func (n tenant) command(st backend) string {
	t := n.t
	checkout, err := saga.New(st, saga.Definition[struct{}]{Name: "checkout", Steps: []saga.Step[struct{}]{{
		Name: "reserve",
		Do: saga.Command(func(context.Context, *struct{}) (outbox.Message, error) {
			return outbox.Message{Topic: "command"}, nil
		}, nil),
	}}})
	require.NoError(t, err)
	_, err = checkout.Start(t.Context(), order("1"), struct{}{})
	require.NoError(t, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, checkout)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- runner.Run(ctx) }()
	defer func() { stop(); <-ended }()
	command := message.NewMessage("", nil)
	require.Eventually(t, func() bool {
		return n.Pool.QueryRow(ctx, n.in(`SELECT message_id, headers FROM oncebox.outbox WHERE topic = 'command'`)).Scan(&command.UUID, &command.Metadata) == nil
	}, time.Minute, 10*time.Millisecond)
	require.NoError(t, runner.Answer(saga.Done(command, nil)))
	key, err := saga.CommandKey(command)
	require.NoError(t, err)
	return key.ID
}

// withoutNamespace is what releases without namespaces derive. Never edit it.
var withoutNamespace = map[string]string{
	"command key":       "36:6e85de93-eb0c-6043-4c8f-6de1241681a0,10:hefg8dts00,7:reserve,1:1",
	"command":           "55ac6578-f2c3-8203-9c87-e25100bf233d",
	"first of a batch":  "4ef635ed-c991-8d55-bbca-2792a280c3d0",
	"next":              "6d8b9117-c40d-85e2-8b5b-737420e51417",
	"provider key 1":    "b92c58b0-5999-55fa-a38d-940bcc7dcc19",
	"provider key 2":    "9838e840-66b0-5094-b051-231babcf3061",
	"provider key 3":    "ea659609-efa8-542a-afeb-c76aaed85844",
	"reconciled":        "52acb4ea-8202-89b6-8f34-ab17eb4541fb",
	"recovered":         "06c4047a-0ca4-8b9e-bec3-fa0abede4680",
	"reference 1":       "VHXQEA762F2KGM0E7TTYK7C2VR",
	"reference 2":       "H61W1V4YRZQQYN00MPJMEGRCSW",
	"reference 3":       "NNZ2PVMCV1Q59A3QE7HTKAMMVW",
	"second of a batch": "306fa0bf-1482-8eb1-bccb-887a05ce49e0",
	"settled":           "78bbe053-54f0-8c7d-8094-e39a429be484",
	"single":            "47165496-d670-8feb-a4bb-aa61f0f2fea1",
}

func requireAllDiffer(t *testing.T, one, other map[string]string) {
	t.Helper()
	require.Len(t, one, len(withoutNamespace))
	require.Len(t, other, len(withoutNamespace))
	for way, derived := range one {
		require.NotEqual(t, derived, other[way], way)
	}
}

func TestNamespace_TwoDatabasesDeriveNothingAlike(t *testing.T) {
	t.Parallel()
	one, other := newTenant(t), newTenant(t)
	north := one.derive(one.as("north"))
	requireAllDiffer(t, north, other.derive(other.as("south")))
	requireAllDiffer(t, north, withoutNamespace)
	// One of each kind, which a later release must derive too.
	require.Equal(t, []string{
		"769fbc99-3eaa-8089-b08d-c9c8c0716d4e", "2a7389bc-da37-5714-ab14-bece2dc52bfe", "W87B71VFX41XCVPD44J6SRSNYW",
		"6c6fdab9-8e91-8ffd-baf0-452a5fe57efa", "36:6e85de93-eb0c-6043-4c8f-6de1241681a0,27:hefg8dts00.df329b24b72ca086,7:reserve,1:1",
	}, []string{north["single"], north["provider key 1"], north["reference 1"], north["command"], north["command key"]})

	other.loseWork()
	other.exec(`DELETE FROM oncebox.consumer`)
	require.Equal(t, north, other.derive(other.onSQL("north")), "an empty database with the same name, on the other driver")
}

func TestNamespace_ARestoredRenamedOrSplitDatabaseKeepsIt(t *testing.T) {
	t.Parallel()
	one := newTenant(t)
	first := one.derive(one.as("eu1"))
	one.loseWork()
	require.Equal(t, first, one.derive(one.as("eu2")))
	one.loseWork()
	require.Equal(t, first, one.derive(one.onSQL("")), "a program that names none")
}

func TestNamespace_WhatRanBeforeTheMigrationKeepsItsIDsAndKeys(t *testing.T) {
	t.Parallel()
	one := newTenant(t)
	one.exec(`ALTER TABLE oncebox.consumer DROP namespace; UPDATE oncebox.schema_version SET version = 8`)
	one.exec(`INSERT INTO oncebox.consumer (name, shadow, retention) SELECT unnest('{billing,payments,checkout}'::text[]), false, '1 minute'`)
	running := one.as("north") // it waits for the migration

	conn, err := pgx.Connect(t.Context(), one.DSN)
	require.NoError(t, err)
	require.NoError(t, errors.Join(migrations.Up(t.Context(), conn, migrations.Options{Schema: one.Schema}), conn.Close(t.Context())))
	for _, st := range []backend{running, one.as("north")} {
		one.loseWork()
		require.Equal(t, withoutNamespace, one.derive(st))
	}
}

func TestNamespace_AConsumerThatAnEarlierReleaseRegistersHasNone(t *testing.T) {
	t.Parallel()
	one := newTenant(t)
	one.exec(`INSERT INTO oncebox.consumer (name, shadow, retention) SELECT unnest('{billing,payments,checkout}'::text[]), false, '1 minute'`)
	require.Equal(t, withoutNamespace, one.derive(one.as("north")))
}

func TestNamespace_TheManualsStatementChangesItExceptUnderOpenWork(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/scale.md")
	require.NoError(t, err)
	change := regexp.MustCompile(`UPDATE oncebox.consumer SET namespace[^;]+;`).FindString(string(page))
	one := newTenant(t)
	shared := one.derive(one.as("eu1"))
	one.exec(`UPDATE oncebox.idempotency_store SET status = 'FAILED', failure_class = 'indeterminate';
UPDATE oncebox.saga SET status = 'RUNNING', step = 'reserve', ended_at = NULL`)
	one.exec(change)
	require.Equal(t, map[string]int{"eu1": 2, "eu2": 1}, one.Counts(t, `SELECT namespace, count(*)::int FROM %s GROUP BY 1`, "consumer"))
	one.loseWork()
	one.exec(change)
	requireAllDiffer(t, shared, one.derive(one.as("eu2")))
}

func TestRun_WarnsOnceOfAConsumerWhoseDatabasesShareANamespace(t *testing.T) {
	t.Parallel()
	log := inEach(t, []string{"eu", "us", "ap"}, func(string) string {
		return `INSERT INTO oncebox.consumer (name, shadow, retention) VALUES ('old', false, '1 minute')`
	}, func(ctx context.Context, st *postgres.Store) error {
		for _, name := range []string{"old", "new"} {
			one, err := consumer.New(st, consumer.Config{Name: name, Key: consumer.NoMessages()})
			if err == nil {
				_, err = one.Do(ctx, order("1"), sends(st, "billed"))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
	require.Equal(t, 1, strings.Count(log, "databases share a namespace"))
	require.Contains(t, log, "consumer=old")
}

// inEach prepares a database for each name with a statement, and runs them. It returns the log once work has succeeded in all.
func inEach(t *testing.T, names []string, statement func(name string) string, work func(context.Context, *postgres.Store) error) string {
	t.Helper()
	var list []shards.Database
	schemas := make(map[string]string)
	for _, name := range names {
		one := newTenant(t)
		one.exec(statement(name))
		list, schemas[name] = append(list, shards.Database{Name: name, Address: one.DSN}), one.Schema
	}
	var done atomic.Int32
	_, log := start(t, shards.Config{
		Databases: func(context.Context) ([]shards.Database, error) { return list, nil },
		Run: func(ctx context.Context, db shards.Database) error {
			pool, err := db.Pool(ctx)
			if err != nil {
				return err
			}
			defer pool.Close()
			st, err := postgres.New(pool, postgres.Config{Schema: schemas[db.Name]})
			if err == nil {
				err = work(ctx, st)
			}
			if err == nil {
				done.Add(1)
				<-ctx.Done()
			}
			return err
		},
	})
	require.Eventually(t, func() bool { return int(done.Load()) == len(names) }, time.Minute, 10*time.Millisecond)
	return log.String()
}

func TestNamespace_OneThatCannotBeStoredIsRefused(t *testing.T) {
	t.Parallel()
	pool := pgtest.Open(t).Pool
	for _, name := range []string{"a\x00", "\xff", strings.Repeat("a", 129)} {
		_, err := postgres.New(pool, postgres.Config{Namespace: name})
		require.ErrorContains(t, err, "Namespace:")
	}
}
