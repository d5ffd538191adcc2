package main

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// The first customer is erased. The second one's id begins with the first one's.
const (
	erasedCustomer = "customer-4711"
	erasedAddress  = "ana@example.com"
	keptCustomer   = "customer-47110"
)

var erasurePayments = consumer.LeasedConfig{
	Config: consumer.Config{Name: "payments", Key: consumer.Metadata("order_id")}, Recovery: consumer.Manual(),
}

// erasureView is what `oncebox erase --json` prints.
type erasureView struct {
	Erased   int
	Findings []struct{ Result, Kind, ID, Stays, Why string }
}

// of returns the kinds with a result, sorted, each with why it stays.
func (v erasureView) of(result string) (kinds []string) {
	for _, one := range v.Findings {
		if one.Result == result {
			kinds = append(kinds, strings.TrimSuffix(one.Kind+": "+one.Stays, ": "))
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// erasing erases the first customer, who is named on standard input and in the reason.
func (b *bed) erasing(flags ...string) (view erasureView) {
	b.t.Helper()
	args := append([]string{"erase", "--json", "--schema", b.db.Schema, "--why", "request 7 of " + erasedCustomer}, flags...)
	status, out, errOut := execute(b.t, erasedCustomer+"\r\n\n"+erasedAddress+"\n", args...)
	require.NoError(b.t, json.Unmarshal([]byte(out), &view), errOut)
	require.Equal(b.t, min(len(view.of("remains"))+len(view.of("unsearched")), 1)*cli.StatusFound, status, errOut)
	require.NotRegexp(b.t, erasedCustomer+"|"+erasedAddress, out+errOut)
	return view
}

// erase returns what remains.
func (b *bed) erase(flags ...string) []string {
	b.t.Helper()
	return b.erasing(flags...).of("remains")
}

// columnsWith searches all text and bytes in the schema for a word, independently of the command.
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

	require.Equal(t, []string{"record: unresolved"}, b.erase())
	require.Equal(t, []string{"idempotency_store.idempotency_key", "idempotency_store.scope"}, b.columnsWith(erasedCustomer))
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

// Lanes read again what they have deferred, and a producer may send it again.
func TestErasure_ADroppedDeferredMessageIsStaleWhenItIsRedelivered(t *testing.T) {
	b := setup(t)
	ctx, lane, entity := t.Context(), [16]byte{1}, [16]byte{2}
	claims := make([]store.Claim, 11)
	for i := range claims {
		claims[i] = claimOn(t, fmt.Sprint("order-", i))
		claims[i].Lane, claims[i].Version = lane, 5
		if i == len(claims)-1 { // this one is not dropped
			break
		}
		_, err := b.Defer(ctx, store.Deferred{
			ID: claims[i].ID, ClaimID: claims[i].ID, Lane: lane, Consumer: billing, Topic: "orders", Payload: []byte(erasedCustomer),
		}, time.Hour)
		require.NoError(t, err)
	}
	claims[1].Entity, claims[3].Entity = entity, entity
	b.actAs(store.UseEraser)
	require.Empty(t, b.erase("--drop"))
	t.Setenv("PGOPTIONS", "")
	out, _ := b.do(0, "trail")
	require.Contains(t, out, "drop")

	alone := func(claim store.Claim) store.Turn {
		unit, _, err := b.Begin(ctx, claim)
		require.NoError(t, err)
		defer func() { require.NoError(t, unit.Commit(ctx)) }()
		return unit.(store.Turns).Turn(0)
	}
	other := claimOn(t, "another customer's").ID // what is dropped must not be stored behind it again
	_, err := b.Defer(ctx, store.Deferred{ID: other, ClaimID: other, Lane: lane, Consumer: billing, Topic: "orders"}, time.Hour)
	require.NoError(t, err)
	stale, behind := store.Turn{Stale: true}, store.Turn{Behind: true}
	require.Equal(t, stale, alone(claims[0]))
	require.Equal(t, stale, alone(claims[1]))
	batch, _, err := b.BeginBatch(ctx, []store.Claim{claims[2], claims[3], claims[10]})
	require.NoError(t, err)
	turns := batch.(store.Turns)
	require.Equal(t, []store.Turn{stale, stale, behind}, []store.Turn{turns.Turn(0), turns.Turn(1), turns.Turn(2)})
	require.NoError(t, batch.Commit(ctx))

	plain := stdlib.OpenDBFromPool(b.db.Pool)
	defer plain.Close()
	onSQL, err := postgres.NewSQL(plain, postgres.Config{Schema: b.db.Schema})
	require.NoError(t, err)
	unit, _, err := onSQL.Begin(ctx, claims[8])
	require.NoError(t, err)
	require.Equal(t, stale, unit.(store.Turns).Turn(0))
	require.NoError(t, unit.Commit(ctx))
	batch, _, err = onSQL.BeginBatch(ctx, claims[9:10])
	require.NoError(t, err)
	require.Equal(t, stale, batch.(store.Turns).Turn(0))
	require.NoError(t, batch.Commit(ctx))
	_, applied, err := b.AppliedVersion(ctx, entity)
	require.NoError(t, err)
	require.False(t, applied, "what has not run makes no other message stale")

	var takers errgroup.Group // they share a statement
	for i := range 40 {
		takers.Go(func() error {
			_, held, err := b.Take(ctx, store.RecordClaim{
				Claim: claims[4+i%2], Key: dedup.Key{Scope: dedup.Global, ID: "1"}, Holder: [16]byte{byte(i), 1}, Lease: time.Minute,
			})
			if err == nil && (held == nil || !held.Turn.Stale) {
				err = errors.New("a leased consumer would run it")
			}
			return err
		})
	}
	require.NoError(t, takers.Wait())

	b.changeDeferred(`INSERT INTO oncebox.claim_audit (claim_id, consumer, verb, who, why) SELECT '` + claims[6].ID.String() + `', id, 'redrive', 'ann', 'meant' FROM oncebox.consumer`)
	require.Equal(t, behind, alone(claims[6]), "an operator has sent it since")
	b.changeDeferred(`UPDATE oncebox.consumer SET forgotten = now()`)
	require.Equal(t, behind, alone(claims[7]), "its claim would be swept by now")
}

func TestErasure_AdvisesTheResetOfARestoredOutboxOnce(t *testing.T) {
	b := setup(t)
	require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
		return outbox.Append(t.Context(), b.Tx(tx), outbox.Message{Topic: "invoices", Payload: []byte(erasedCustomer)})
	}))
	b.changeDeferred(`UPDATE oncebox.outbox_origin SET system_identifier = 1`)
	out, said := b.do(cli.StatusFound, "erase", erasedCustomer, "--why", "request 7", "--wait", "500ms")
	require.Contains(t, out, "the outbox was restored: run `oncebox outbox reset`")
	require.Equal(t, 1, strings.Count(said, "published messages stay until"), said)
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
	require.Equal(t, []string{"saga: running"}, b.erase())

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

// plant sends a customer's identifiers through the outbox, dead letters, deferred messages, records, calls and the trail.
func (b *bed) plant(customer, address string) {
	b.t.Helper()
	t, ctx := b.t, b.t.Context()
	payload, err := json.Marshal(map[string]string{"to": "Ana <" + address + ">"})
	require.NoError(t, err)
	headers := map[string]string{"for": customer}
	require.NoError(t, pgx.BeginFunc(ctx, b.db.Pool, func(tx pgx.Tx) error {
		return outbox.Append(ctx, b.Tx(tx), outbox.Message{Topic: "invoices", Key: customer, Payload: payload},
			outbox.Message{Topic: "reminders", Delay: time.Hour, Headers: headers}, outbox.Message{Topic: "refused", ID: customer, Payload: payload})
	}))
	claim := claimOn(t, customer)
	letter := store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Topic: "orders", MessageID: "m", Metadata: map[string]string{"to": "J\xfcrgen " + address}}
	_, err = b.Fail(ctx, store.Failure{Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(t, err)
	deferred := failingLane.Message(len(customer))
	deferred.Payload = payload
	_, err = b.Defer(ctx, deferred, time.Hour)
	require.NoError(t, err)

	lease := b.own("pay/"+customer, time.Minute)
	for _, of := range []string{address, strings.ToUpper(address)} {
		_, err = b.OpenCall(ctx, lease, provider.Call{Provider: "stripe", Operation: "POST /customers/" + of + "/charges", Key: "k", Window: time.Hour})
		require.NoError(t, err)
	}
	require.NoError(t, b.SettleRecord(ctx, lease, store.Ending{Answer: store.Answer{Code: 201, Body: payload}}, nil))
	require.NoError(t, b.NoteReveal(ctx, store.Reveal{Consumer: billing.Name, Who: "ann", Why: "call of " + customer}))
}

// publish runs a relay until so many messages are published, and as many parked.
func (b *bed) publish(count int64) {
	b.t.Helper()
	var sink erasureSink
	relay, err := outbox.NewRelay(b.Store, &sink, outbox.RelayConfig{PollMax: 10 * time.Millisecond, LeaseFor: time.Second})
	require.NoError(b.t, err)
	b.inBackground(relay.Run)
	require.Eventually(b.t, func() bool {
		state, err := b.State(b.t.Context())
		return err == nil && sink.published.Load() == count && state.Dead == count && state.Oldest() == 0
	}, patience, 10*time.Millisecond)
}

// actAs makes the program use a role with the grants for some uses.
func (b *bed) actAs(uses ...store.Use) {
	b.t.Helper()
	role := b.db.Schema + "_" + string(uses[0])
	grants, err := postgres.Grants(b.db.Schema, role, uses...)
	require.NoError(b.t, err)
	b.changeDeferred("CREATE ROLE " + role + ";" + strings.Join(grants, "\n"))
	b.t.Cleanup(func() {
		_, err := b.db.Pool.Exec(context.WithoutCancel(b.t.Context()), "DROP OWNED BY "+role+"; DROP ROLE "+role)
		require.NoError(b.t, err)
	})
	b.t.Setenv("PGOPTIONS", "-c role="+role)
}

// dumped returns the output of pg_dump and the samples in pg_stats, in lower case.
func (b *bed) dumped() string {
	b.t.Helper()
	program := "pg_dump"
	if folder := os.Getenv("POSTGRES_BIN"); folder != "" {
		program = filepath.Join(folder, program)
	}
	command := exec.CommandContext(b.t.Context(), program, "--data-only", "--schema", b.db.Schema, strings.Split(b.db.DSN, "?")[0])
	command.Env = append(os.Environ(), "PGOPTIONS=-c bytea_output=escape")
	dump, err := command.Output()
	require.NoError(b.t, err)
	var samples string
	const read = `SELECT concat(string_agg(concat(most_common_vals, histogram_bounds), ' ')) FROM pg_stats WHERE schemaname = $1`
	require.NoError(b.t, b.db.Pool.QueryRow(b.t.Context(), read, b.db.Schema).Scan(&samples))
	return strings.ToLower(string(dump) + samples)
}

func TestErasure_LeavesNothingInADumpOrTheStatistics(t *testing.T) {
	b := setup(t)
	b.plant(erasedCustomer, erasedAddress)
	b.plant(keptCustomer, "maria."+erasedAddress)
	b.changeDeferred("ANALYZE")
	untouched := b.columnsWith(erasedCustomer)
	b.actAs(store.UseReader)
	require.Equal(t, []string{"call", "entry of the trail", "record"}, b.erasing("--dry-run").of("erased"))
	_, errOut := b.do(cli.StatusFailed, "erase", erasedCustomer, "--why", "request")
	require.Contains(t, errOut, "--for eraser")
	require.Equal(t, untouched, b.columnsWith(erasedCustomer))

	b.actAs(store.UseEraser)
	undelivered := []string{"dead letter: undelivered", "deferred message: undelivered", "delayed message: undelivered"}
	require.Equal(t, append(undelivered, "outbox message: unpublished"), b.erase())
	b.publish(2)
	require.Equal(t, append(undelivered, "parked message: undelivered"), b.erase())
	before := b.columnsWith(keptCustomer)
	last := b.erasing("--drop")
	require.Empty(t, last.of("remains"))
	require.Contains(t, last.of("near"), "dead letter: undelivered")

	dump := strings.NewReplacer(keptCustomer, "", "maria."+erasedAddress, "").Replace(b.dumped())
	require.NotContains(t, dump, erasedCustomer)
	require.NotContains(t, dump, erasedAddress)
	require.NotContains(t, dump, strings.ToLower(base64.StdEncoding.EncodeToString([]byte("J\xfcrgen "+erasedAddress))))
	require.Contains(t, dump, "post /customers/[erased]/charges")
	require.Equal(t, before, b.columnsWith(keptCustomer))
	_, held, err := b.Begin(t.Context(), claimOn(t, erasedCustomer))
	require.NoError(t, err)
	require.NotNil(t, held, "the dead letter's key is still taken")
	entries, err := b.Trail(t.Context(), store.TrailQuery{About: store.AboutErasure}, 10)
	require.NoError(t, err)
	require.Len(t, entries, 3)
	require.Equal(t, "request 7 of [erased]", entries[0].Why)
	require.Contains(t, entries[0].Detail, " 0 remaining")

	for _, one := range last.Findings {
		if one.Result == "near" && one.Kind == "dead letter" {
			require.Equal(t, []string{"dead letter"}, b.erasing("--drop", "--include", one.ID).of("erased"))
		}
	}
}

func TestErasure_SearchesWhatIsEncryptedOrSaysThatItCannot(t *testing.T) {
	b := setup(t)
	keys, err := sealed.New()
	require.NoError(t, err)
	b.Store, err = postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema, Encryption: keys})
	require.NoError(t, err)
	b.plant("customer-1", erasedAddress)
	config := erasurePayments
	config.Answers.Encryption = keys
	payments, err := consumer.NewLeased(b.Store, config)
	require.NoError(t, err)
	key := dedup.Key{Scope: dedup.Global, ID: "1"}
	_, err = payments.Do(t.Context(), consumer.Request{Key: key}, func(context.Context) (store.Answer, error) {
		return store.Answer{Code: 201, Header: map[string][]string{"For": {erasedAddress}}}, nil
	})
	require.NoError(t, err)
	checkout, err := saga.New(b.Store, saga.Definition[string]{Name: "checkout", Steps: []saga.Step[string]{
		{Name: "confirm", Do: saga.Local(func(context.Context, *string) error { return nil })},
	}})
	require.NoError(t, err)
	_, err = checkout.Start(t.Context(), key, erasedAddress)
	require.NoError(t, err)

	t.Setenv(sealed.DefaultVariable, "")
	blind := b.erasing()
	require.Subset(t, blind.of("unsearched"), []string{"dead letter: undelivered", "outbox message: unpublished", "record", "saga: running"})
	require.Contains(t, blind.Findings[len(blind.Findings)-1].Why, sealed.DefaultVariable)

	text, err := keys.Reveal()
	require.NoError(t, err)
	t.Setenv(sealed.DefaultVariable, text)
	seeing := b.erasing()
	require.Empty(t, seeing.of("unsearched"))
	require.Equal(t, []string{"dead letter: undelivered", "deferred message: undelivered", "outbox message: unpublished", "saga: running"}, seeing.of("remains"))
	reply, err := payments.Lookup(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, store.Answer{Code: 201, Omitted: store.OmittedByPolicy}, reply.Answer)
}

func TestErasure_KeepsARecordItsOwnersAndGivesItsKeyToTheNextRun(t *testing.T) {
	b := setup(t)
	config := erasurePayments
	config.OwnerBound = true
	payments, err := consumer.NewLeased(b.Store, config)
	require.NoError(t, err)
	key, runs := dedup.Key{Scope: erasedCustomer, ID: "1"}, 0
	pay := func(key dedup.Key) error {
		_, err := payments.Do(t.Context(), consumer.Request{Key: key}, func(context.Context) (store.Answer, error) {
			runs++
			return store.Answer{Code: 201}, nil
		})
		return err
	}
	require.NoError(t, pay(key))
	own := b.own(erasedCustomer, time.Minute)
	b.settle(own, dedup.ClassPermanent)
	require.Empty(t, b.erase())
	require.Empty(t, b.columnsWith(erasedCustomer))

	require.NoError(t, pay(key))
	require.ErrorIs(t, pay(dedup.Key{Scope: keptCustomer, ID: "1"}), consumer.ErrForeignKey)
	_, err = payments.Lookup(t.Context(), key)
	require.NoError(t, err)
	require.Equal(t, 1, runs)

	held, err := b.Find(t.Context(), own.ClaimID, "")
	require.NoError(t, err)
	again := store.RecordClaim{Claim: claimOn(t, erasedCustomer), Key: dedup.Key{Scope: dedup.Global, ID: erasedCustomer}, Lease: time.Minute}
	_, err = b.Renew(t.Context(), again, held.Record.LockVersion)
	require.NoError(t, err)
	require.Equal(t, []string{"idempotency_store.idempotency_key"}, b.columnsWith(erasedCustomer))
}

func TestErasure_TakesAReleasedRecordAndSparesTheMessageOfAnUnknownOutcome(t *testing.T) {
	b := setup(t)
	payments, err := consumer.NewLeased(b.Store, erasurePayments)
	require.NoError(t, err)
	pay := func(id string, fails error) error {
		_, err := payments.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: erasedCustomer, ID: id}}, func(context.Context) (store.Answer, error) {
			return store.Answer{Code: 201}, fails
		})
		return err
	}
	require.Error(t, pay("refused", dedup.NoEffect(errors.New("too many requests"))))
	require.Empty(t, b.erase())
	require.Empty(t, b.columnsWith(erasedCustomer))
	require.NoError(t, pay("refused", nil))

	require.Error(t, pay("unknown", errors.New("timeout")))
	deferred := failingLane.Message(1)
	deferred.Payload = []byte(erasedAddress)
	deferred.ClaimID, err = dedup.NewClaimID("payments", dedup.Key{Scope: erasedCustomer, ID: "unknown"})
	require.NoError(t, err)
	_, err = b.Defer(t.Context(), deferred, time.Hour)
	require.NoError(t, err)
	require.Equal(t, []string{"deferred message: unresolved", "record: unresolved"}, b.erase("--drop"))
}

func TestRoles_ThatHaveExactlyTheirGrantsWorkAndLackNothing(t *testing.T) {
	b := setup(t)
	for _, use := range []store.Use{store.UseEraser, store.UseOperator, store.UseSweeper} {
		b.actAs(use)
		b.changeDeferred("ALTER ROLE " + b.db.Schema + "_" + string(use) + " LOGIN")
	}
	b.do(0, "sweep") // it reads the schema's version as a service does
	lacking, err := b.Ungranted(t.Context())
	require.NoError(t, err)
	require.Empty(t, lacking)
}

func TestErasure_ReadsEveryChunkAndNamesStreamsAndSamples(t *testing.T) {
	b := setup(t)
	b.changeDeferred(`
INSERT INTO oncebox.outbox_audit (verb, who, why) SELECT 'retry', 'ann', CASE WHEN i % 500 < 2 THEN '` + erasedCustomer + `' ELSE '' END FROM generate_series(1, 2001) AS i;
ALTER TABLE oncebox.outbox_audit ALTER why SET STATISTICS 100; ANALYZE oncebox.outbox_audit;
CREATE TABLE public.watermill_orders ("offset" bigserial, uuid varchar(36), payload bytea, metadata json, transaction_id xid8, PRIMARY KEY (transaction_id, "offset"));
INSERT INTO public.watermill_orders (uuid, payload, transaction_id)
SELECT i, CASE i WHEN 1001 THEN '` + erasedCustomer + `'::bytea END, '5' FROM generate_series(1, 1001) AS i`)
	view := b.erasing()
	require.Equal(t, 9, view.Erased)
	require.Equal(t, []string{"message in public.watermill_orders: foreign", "statistics: sampled"}, view.of("remains"))
	b.actAs(store.UseEraser)
	require.Equal(t, []string{"message in public.watermill_orders: foreign"}, b.erasing().of("unsearched"))
}

func TestReveals_AreInTheTrailAndOperationsAreMasked(t *testing.T) {
	b := setup(t)
	b.plant(erasedCustomer, erasedAddress)
	checkout, err := saga.New(b.Store, saga.Definition[string]{Name: "checkout", Steps: []saga.Step[string]{
		{Name: "confirm", Do: saga.Local(func(context.Context, *string) error { return nil })},
	}})
	require.NoError(t, err)
	started, err := checkout.Start(t.Context(), dedup.Key{Scope: dedup.Global, ID: "1"}, "data")
	require.NoError(t, err)
	record := claimOn(t, "pay/"+erasedCustomer).ID.String()
	for _, command := range [][]string{{"records", "show", record}, {"records", "list", "--status", "completed", "--json"}, {"story", record}} {
		out, _ := b.do(0, command...)
		require.Contains(t, out, "POST /customers/#/charges")
		require.NotContains(t, strings.ToLower(out), erasedAddress)
	}
	reveal := func() (notes string, entries []store.TrailEntry) {
		for _, command := range [][]string{
			{"dead", "show", claimOn(t, erasedCustomer).ID.String(), "--payload"}, {"saga", "show", started.ID.String(), "--data"}, {"records", "show", record, "--provider-keys"},
		} {
			status, _, errOut := execute(t, "", append(command, "--schema", b.db.Schema)...)
			require.Zero(t, status, errOut)
			notes += errOut
		}
		entries, err := b.Trail(t.Context(), store.TrailQuery{Who: "bob"}, 10)
		require.NoError(t, err)
		return notes, entries
	}
	t.Setenv(cli.OperatorVariable, "bob")
	b.actAs(store.UseReader)
	notes, entries := reveal()
	require.Equal(t, 3, strings.Count(notes, "not recorded"))
	require.Empty(t, entries)
	b.actAs(store.UseOperator)
	_, entries = reveal()
	require.Len(t, entries, 3)
	t.Setenv("PGOPTIONS", "-c default_transaction_read_only=on")
	notes, _ = reveal()
	require.Equal(t, 3, strings.Count(notes, "not recorded"))
}
