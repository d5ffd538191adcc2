package main

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// docs/operations/erase.sql erases the first customer. The second one's id begins with the first one's.
const (
	erasedCustomer = "customer-4711"
	keptCustomer   = "customer-47110"
)

var erasurePayments = consumer.LeasedConfig{
	Config: consumer.Config{Name: "payments", Key: consumer.Metadata("order_id")}, Recovery: consumer.Manual(),
}

// erase runs the script, and returns the ids that it lists as remaining, by their kind.
func (b *bed) erase() map[string][]string {
	b.t.Helper()
	script, err := os.ReadFile(operations + "/erase.sql")
	require.NoError(b.t, err)
	conn, err := b.db.Pool.Acquire(b.t.Context())
	require.NoError(b.t, err)
	defer conn.Release()
	results, err := conn.Conn().PgConn().Exec(b.t.Context(), strings.ReplaceAll(string(script), "oncebox.", b.db.Schema+".")).ReadAll()
	require.NoError(b.t, err)
	remaining := make(map[string][]string)
	for _, result := range results {
		for _, row := range result.Rows {
			remaining[string(row[0])] = append(remaining[string(row[0])], string(row[1]))
		}
	}
	return remaining
}

// columnsWith searches all text and bytes in the schema for a word, independently of the script.
func (b *bed) columnsWith(word string) []string {
	b.t.Helper()
	var search string
	require.NoError(b.t, b.db.Pool.QueryRow(b.t.Context(), `
SELECT string_agg(format('SELECT %L FROM %s WHERE %s ~ $1', relname || '.' || attname, attrelid::regclass,
  format(CASE WHEN atttypid = 'bytea'::regtype THEN 'encode(%I, ''escape'')' ELSE '%I::text' END, attname)), ' UNION ')
FROM pg_attribute JOIN pg_class ON pg_class.oid = attrelid
WHERE relnamespace = $1::text::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition
  AND atttypid::regtype::text IN ('text', 'json', 'jsonb', 'bytea')`, b.db.Schema).Scan(&search))
	rows, err := b.db.Pool.Query(b.t.Context(), search+" ORDER BY 1", word+`\M`)
	require.NoError(b.t, err)
	found, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b.t, err)
	return found
}

// inBackground runs a relay or a runner until the test ends.
func (b *bed) inBackground(run func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() { _ = run(b.t.Context()) })
	b.t.Cleanup(running.Wait)
}

func TestErasure_RemovesAnswersAndFreesNoKey(t *testing.T) {
	b := setup(t)
	payments, err := consumer.NewLeased(b.Store, erasurePayments)
	require.NoError(t, err)
	runs := 0
	pay := func(customer, id string, fails error) (consumer.Reply, error) {
		key := dedup.Key{Scope: customer, ID: customer + "/" + id}
		return payments.Do(t.Context(), consumer.Request{Key: key}, func(context.Context) (store.Answer, error) {
			runs++
			return store.Answer{Code: 201, Header: map[string][]string{"For": {customer}}, Body: []byte(customer)}, fails
		})
	}
	for _, customer := range []string{erasedCustomer, keptCustomer} {
		_, err = pay(customer, "paid", nil)
		require.NoError(t, err)
		_, err = pay(customer, "declined", dedup.Permanent(errors.New("declined: "+customer)))
		require.Error(t, err)
		_, err = pay(customer, "unknown", errors.New("timeout"))
		require.Error(t, err)
	}
	before := b.columnsWith(keptCustomer)

	require.Len(t, b.erase()["record"], 1, "the unknown outcome")
	require.Equal(t, []string{"idempotency_scope.scope", "idempotency_store.idempotency_key", "idempotency_store.scope"}, b.columnsWith(erasedCustomer))
	require.Equal(t, before, b.columnsWith(keptCustomer))

	reply, err := pay(erasedCustomer, "paid", nil)
	require.NoError(t, err)
	require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedByPolicy}, reply.Answer)
	_, err = pay(erasedCustomer, "declined", nil)
	require.ErrorIs(t, err, consumer.ErrFailedBefore)
	_, err = pay(erasedCustomer, "unknown", nil)
	require.ErrorIs(t, err, consumer.ErrUnresolved)
	require.Equal(t, 6, runs)
}

func TestErasure_EmptiesEndedSagasAndStartsNoneAgain(t *testing.T) {
	b := setup(t)
	type purchase struct{ Customer string }
	payments, err := consumer.NewLeased(b.Store, erasurePayments)
	require.NoError(t, err)
	succeed := func(context.Context, *purchase) error { return nil }
	refuse := func(_ context.Context, of *purchase) error { return dedup.Permanent(errors.New(of.Customer)) }
	checkout, err := saga.New(b.Store, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{
		{Name: "charge", Do: saga.Leased(payments, succeed), Compensate: saga.Leased(payments, succeed)},
		{Name: "confirm", Do: saga.Local(refuse)},
	}})
	require.NoError(t, err)
	keyOf := func(customer string) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: customer} }
	for _, customer := range []string{erasedCustomer, keptCustomer} {
		_, err = checkout.Start(t.Context(), keyOf(customer), purchase{customer})
		require.NoError(t, err)
	}
	require.Len(t, b.erase()["saga"], 1)

	runner, err := saga.NewRunner(b.Store, saga.RunnerConfig{PollMax: 10 * time.Millisecond}, checkout)
	require.NoError(t, err)
	b.inBackground(runner.Run)
	for _, customer := range []string{erasedCustomer, keptCustomer} {
		ended, err := checkout.Wait(t.Context(), keyOf(customer))
		require.NoError(t, err)
		require.Equal(t, customer, ended.Data.Customer, "a running saga keeps its data")
	}
	before := b.columnsWith(keptCustomer)
	require.Subset(t, before, []string{"saga.data", "saga_log.reason", "idempotency_store.response_body"})

	require.Empty(t, b.erase())
	require.Empty(t, b.columnsWith(erasedCustomer))
	require.Equal(t, before, b.columnsWith(keptCustomer))
	again, err := checkout.Start(t.Context(), keyOf(erasedCustomer), purchase{erasedCustomer})
	require.NoError(t, err)
	require.True(t, again.Joined)
	require.Equal(t, store.SagaRolledBack, again.Status)
	require.Zero(t, again.Data)
}

// erasureSink counts what it publishes, and refuses one topic.
type erasureSink struct{ published atomic.Int64 }

func (s *erasureSink) Publish(_ context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(one store.Outgoing) error {
		if one.Topic == "refused" {
			return dedup.Permanent(errors.New("too large"))
		}
		s.published.Add(1)
		return nil
	})
}

func TestErasure_RemovesMessagesAndLosesNoneThatIsUnpublished(t *testing.T) {
	b := setup(t)
	send := func(message outbox.Message) {
		require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error { return outbox.Append(t.Context(), b.Tx(tx), message) }))
	}
	for _, customer := range []string{erasedCustomer, keptCustomer} {
		send(outbox.Message{Topic: "invoices", Key: customer, Payload: []byte(customer)})
		send(outbox.Message{Topic: "reminders", Delay: time.Hour, Payload: []byte(customer)})
		claim := claimOn(t, customer)
		letter := store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Reason: "no account", Topic: "orders", MessageID: "m", Payload: []byte(customer)}
		_, err := b.Fail(t.Context(), store.Failure{Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
		require.NoError(t, err)
	}
	send(outbox.Message{Topic: "refused", ID: erasedCustomer, Payload: []byte("{}")})
	before := b.columnsWith(keptCustomer)
	remaining := b.erase()
	require.Len(t, remaining["unpublished"], 2)

	var sink erasureSink
	relay, err := outbox.NewRelay(b.Store, &sink, outbox.RelayConfig{PollMax: 10 * time.Millisecond})
	require.NoError(t, err)
	b.inBackground(relay.Run)
	for end := time.Now().Add(time.Minute); len(remaining["unpublished"]) > 0 && time.Now().Before(end); {
		remaining = b.erase()
	}
	require.Equal(t, []string{"dead letter", "delayed", "parked"}, slices.Sorted(maps.Keys(remaining)))
	b.do(0, "dead", "drop", remaining["dead letter"][0], "--why", "asked by "+erasedCustomer)
	b.do(0, "outbox", "drop", remaining["parked"][0], "--why", "erasure")
	_, err = b.db.Pool.Exec(t.Context(), "DELETE FROM "+b.db.Schema+".outbox_delayed WHERE id = "+remaining["delayed"][0])
	require.NoError(t, err)

	require.Empty(t, b.erase())
	require.Empty(t, b.columnsWith(erasedCustomer))
	require.Equal(t, before, b.columnsWith(keptCustomer))
	_, held, err := b.Begin(t.Context(), claimOn(t, erasedCustomer))
	require.NoError(t, err)
	require.NotNil(t, held, "the dead letter's key is still taken")
	send(outbox.Message{Topic: "invoices", Key: erasedCustomer, Payload: []byte("{}")})
	require.Eventually(t, func() bool { return sink.published.Load() == 3 }, time.Minute, time.Millisecond)
}
