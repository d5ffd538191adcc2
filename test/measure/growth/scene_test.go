package growth_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	storeroles "github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/internal/sagas/idle"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// roles are those that both Postgres stores have.
type roles interface {
	store.Answering
	store.Inbox
	store.Batches
	store.DeadLetters
	store.Canceler
	store.Lifecycle
	store.DeferralReader
	store.DeferralOperator
	store.Erasing
	store.Versioned
	store.Deferring
	store.Marking
	store.Drops
	store.Forecasting
	store.Records
	store.ProviderCalls
	store.Watched
	store.ReportFinder
	store.Retiring
	store.ConsumerRetiring
	store.ParkedCounter
	store.Outbox
	store.Idling
	idle.Holder
	store.HoldupReader
	store.RetryReader
	store.Operator
	store.Repairs
	store.Auditing
	store.Resolver
	store.Sagas
	store.SagaTimers
	store.Staleness
	store.Sweeping
	SplitOutbox(ctx context.Context, order store.Order, promoted time.Time) error
	Restored(ctx context.Context) (bool, error)
	ListLanes(ctx context.Context, consumer string, limit int) ([]store.DeferredLane, error)
}

// scene makes a store run each of its statements, on rows of its own.
type scene struct {
	t     *testing.T
	st    roles
	spare store.Inbox   // has a connection to spare, so that it claims ahead
	owner *pgxpool.Pool // is not measured
	sink  *pgxpool.Pool // runs what a sink in the same database would
}

const (
	who, why = "ann", "test"
	day      = 24 * time.Hour
	page     = 10
)

var (
	billing  = store.Consumer{Name: "billing", Retention: day}
	checkout = store.Consumer{Name: "checkout", Retention: day}
	quiet    = store.Consumer{Name: "quiet", Retention: day} // has no rows among the many
	retrier  = store.Retrier{Consumer: billing, Topic: "orders"}

	young, old = time.Now(), time.Now().Add(-40 * day)
)

func (s scene) play(ctx context.Context) {
	for _, act := range []func(context.Context){
		s.register, s.claims, s.lastCommits, s.batches, s.deferrals, s.letters, s.records, s.groups, s.sagas, s.outbox, s.look, s.erase, s.sweep,
	} {
		act(ctx)
	}
}

func newID() (id [16]byte) {
	rand.Read(id[:])
	return id
}

func newClaim(at time.Time) store.Claim {
	return store.Claim{ID: must(dedup.NewClaimID(billing.Name, dedup.Key{Scope: "shop", ID: rand.Text(), At: at})), Consumer: billing, At: at}
}

func newRecord() store.RecordClaim {
	return store.RecordClaim{Claim: newClaim(time.Time{}), Key: dedup.Key{Scope: "shop", ID: "1"}, Lease: time.Hour, Holder: newID(), NewKeys: many, AsksCutoffs: true}
}

func newDeferred() store.Deferred {
	return store.Deferred{ID: newID(), Lane: newID(), Consumer: billing, ClaimID: newID(), Topic: retrier.Topic, MessageID: "1"}
}

// handler checks that a handler's statements have the planner's settings of their session.
func (s scene) handler(ctx context.Context) (err error) {
	const changedSettings = `SELECT coalesce(string_agg(name, ' '), '') FROM pg_settings WHERE name ~ '^(enable_|jit)' AND setting <> reset_val`
	var changed string
	if tx, none := postgres.TxFrom(ctx); none == nil {
		err = tx.QueryRow(ctx, changedSettings).Scan(&changed)
	} else {
		err = must(postgres.SQLTxFrom(ctx)).QueryRowContext(ctx, changedSettings).Scan(&changed)
	}
	assert.Empty(s.t, changed)
	return err
}

// handle commits a claim with what work does.
func (s scene) handle(ctx context.Context, claim store.Claim, work func(context.Context)) {
	unit := must2(s.st.Begin(ctx, claim))
	if work != nil {
		work(unit.Context(ctx))
	}
	check(s.handler(unit.Context(ctx)))
	check(unit.Commit(ctx))
}

func (s scene) register(ctx context.Context) {
	for _, one := range []store.Consumer{billing, checkout, quiet} {
		check(s.st.ReportConsumer(ctx, store.Report{Process: [16]byte{1}, Consumer: one, Clock: time.Now(), Settings: store.Settings{Job: new(store.JobReport)}}))
	}
	must(s.owner.Exec(ctx, `SELECT setval('consumer_id_seq', 32766)`))
	check(s.st.Distrust(ctx, store.DistrustOrder{Consumer: "lost", Lost: true, Who: who, Why: why}))
	must(s.owner.Exec(ctx, `DELETE FROM consumer WHERE name = 'lost'`)) // it has taken the last number
	check(s.st.SaveSagaRules(ctx, store.Consumer{Name: "late", Retention: day}, 1, []byte(`{}`)))
	check(s.st.RetireJob(ctx, quiet.Name, who, why))
	check(s.st.RetireConsumer(ctx, store.RetireOrder{Consumer: quiet.Name, DropDeferred: true, Who: who, Why: why}))
	must(s.st.Retriers(ctx))
	check(s.st.Distrust(ctx, store.DistrustOrder{Consumer: quiet.Name, Who: who, Why: why}))
	must(s.st.Forgotten(ctx, billing))
	name := rand.Text()
	for revision := range int64(2) {
		check(s.st.SaveContract(ctx, store.Contract{Consumer: name, Revision: revision + 1, Terms: []byte(`{}`)}))
	}
	must(s.st.Contracts(ctx))
	must(s.st.Contract(ctx, name))
	if news, stop := s.st.WatchContract(ctx, name, 1, time.Millisecond); news != nil {
		<-news
		stop()
	}
	paused := store.TrailEntry{Consumer: billing.Name, Verb: "pause", Who: "operator", Why: "a test"}
	check(s.st.SaveAudited(ctx, store.Contract{Consumer: name, Revision: 3, Terms: []byte(`{}`)}, paused))
}

func (s scene) claims(ctx context.Context) {
	entity := newID()
	for _, at := range []time.Time{{}, young, old} {
		for _, kind := range []store.Claim{{}, {Wait: time.Second}, {Lane: newID()}, {Lane: newID(), Entity: entity}} {
			claim := newClaim(at)
			claim.Wait, claim.Lane, claim.Entity, claim.Version = kind.Wait, kind.Lane, kind.Entity, 2
			s.handle(ctx, claim, nil)
			must2(s.st.Begin(ctx, claim))
			check(s.st.ForgetClaim(ctx, store.ClaimOrder{ClaimID: claim.ID, Who: who, Why: why}))
		}
	}
	ahead := newClaim(time.Time{})
	ahead.Lane = newID()
	onward, _ := must2(s.spare.Begin(ctx, newClaim(time.Time{}))).(store.Onward)
	check(must(onward.CommitAndBegin(ctx, ahead)).Commit(ctx))
	strict := newClaim(time.Now().Add(-postgres.RingMaxAge))
	strict.Isolation = sql.LevelSerializable
	s.handle(ctx, strict, nil)
	s.handle(ctx, newClaim(time.Time{}), func(ctx context.Context) { must2(s.st.PeekClaim(ctx, newClaim(time.Time{}))) })
	must2(s.st.AppliedVersion(ctx, entity))
	must2(s.st.SwapCaller(ctx, store.Claim{Consumer: strict.Consumer, Entity: entity}, "", "caller"))
	check(s.st.NoteStale(ctx, store.Claim{Entity: entity, Version: 1}))
	for _, dry := range []bool{true, false} {
		must(s.st.ResetVersions(ctx, store.VersionOrder{Consumer: billing.Name, Entity: entity, Who: who, Why: why, Dry: dry}))
	}
	runs := []dedup.ClaimID{newID(), newID()}
	must(s.st.BeginRuns(ctx, billing, runs, true))
	check(s.st.EndRuns(ctx, runs))
}

// lastCommits looks for a claim of each kind, and for a record.
func (s scene) lastCommits(ctx context.Context) {
	st := storeroles.Of(s.st)
	started := servicestate.ParseHome(servicestate.HomeOf(ctx, st)).Started
	for _, commit := range []storeroles.Commit{{}, {At: young}, {At: old}, {LockVersion: 1}} {
		commit.Claim = newID()
		assert.False(s.t, must(st.Fence.Has(ctx, started, commit)))
	}
}

func (s scene) batches(ctx context.Context) {
	var claims []store.Claim
	for _, at := range []time.Time{{}, young, old, {}, young, old} {
		claim := newClaim(at)
		claim.Lane, claim.Entity = newID(), newID()
		claims = append(claims, claim)
	}
	for range 2 { // the second meets duplicates
		batch := must2(s.st.BeginBatch(ctx, claims))
		check(s.handler(batch.Context(ctx, 0)))
		for claim := range 3 {
			batch.Drop(claim)
		}
		check(batch.Commit(ctx))
	}
}

func (s scene) deferrals(ctx context.Context) {
	message := newDeferred()
	must(s.st.Defer(ctx, message, time.Hour))
	must(s.st.TendDeferred(ctx, retrier, 0, 100))
	must(s.st.TendDeferred(ctx, store.Retrier{Consumer: quiet, Topic: retrier.Topic}, 0, 100))
	must(s.st.FindDeferred(ctx, message.ClaimID))
	must(s.st.ListLanes(ctx, "", 50))
	for _, dry := range []bool{true, false} {
		must(s.st.RetryDeferred(ctx, store.DeferralOrder{Consumer: billing.Name, ClaimID: message.ClaimID, Who: who, Why: why, Dry: dry}))
		must(s.st.RetryDeferred(ctx, store.DeferralOrder{Consumer: quiet.Name, Who: who, Why: why, Dry: dry}))
	}
	due := must2(s.st.TakeDeferred(ctx, retrier, page, time.Hour))[0]
	due.Amended = true
	check(s.st.ReturnDeferred(ctx, due, 0))
	check(s.st.FinishDeferred(ctx, must2(s.st.TakeDeferred(ctx, retrier, page, time.Hour))[0]))

	must(s.st.Defer(ctx, message, time.Hour))
	must(s.st.Erase(ctx, store.ErasureOrder{Place: "inbox_deferred", Key: []string{dedup.ClaimID(message.ID).String()}, Who: who, Why: why}))
	s.handle(ctx, store.Claim{ID: message.ClaimID, Consumer: billing, Lane: message.Lane}, nil)

	must(s.owner.Exec(ctx, `DELETE FROM dead_letter WHERE id = $1`, s.bury(ctx, retrier.Topic, new(newDeferred())).ID))
	must(s.st.TendDeferred(ctx, retrier, 0, 100))
}

func letterOf(claim store.Claim, topic string) store.DeadLetter {
	return store.DeadLetter{Consumer: billing, ClaimID: claim.ID, Class: dedup.ClassPermanent, Topic: topic, MessageID: rand.Text()}
}

func (s scene) bury(ctx context.Context, topic string, holds *store.Deferred) store.StoredLetter {
	claim := newClaim(young)
	letter := letterOf(claim, topic)
	letter.Holds = holds
	must(s.st.Fail(ctx, store.Failure{Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter}))
	return must(s.st.FindLetter(ctx, letter.ID()))
}

func (s scene) redrive(ctx context.Context, letter [16]byte) {
	must(s.st.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter, Who: who, Why: why}, AsNew: true}))
}

func (s scene) letters(ctx context.Context) {
	s.redrive(ctx, s.bury(ctx, "refunds", nil).ID)
	s.redrive(ctx, s.bury(ctx, retrier.Topic, nil).ID)
	s.redrive(ctx, s.bury(ctx, retrier.Topic, new(newDeferred())).ID)
	letter := s.bury(ctx, retrier.Topic, new(newDeferred()))
	for _, which := range []store.LetterQuery{
		{}, {Class: dedup.ClassPermanent}, {Class: dedup.ClassKeyReused}, {Topic: retrier.Topic}, {Topic: "none"},
		{Class: dedup.ClassPermanent, Topic: "none"}, {Class: dedup.ClassKeyReused, Topic: retrier.Topic},
		{ClaimID: letter.ClaimID}, {Before: young.Add(-20 * time.Second)},
	} {
		must(s.st.ListLetters(ctx, which, page))
	}
	must(s.st.Forecast(ctx, must(s.st.Letters(ctx, billing.Name, page))))
	s.handle(ctx, newClaim(young), func(ctx context.Context) {
		must(s.st.ClaimAlso(ctx, store.Claim{ID: letter.ClaimID, Consumer: billing, At: young}))
	})
	check(s.st.NoteReveal(ctx, store.Reveal{Consumer: billing.Name, Letter: letter.ID, Who: who, Why: why}))
	check(s.st.DropLetter(ctx, store.LetterOrder{Letter: letter.ID, Who: who, Why: why}))
	must(s.st.Dropped(ctx, letter.ID))
	s.bury(ctx, retrier.Topic, nil)
}

func (s scene) records(ctx context.Context) {
	for _, write := range []func(context.Context) error{s.handler, nil} {
		claim := newRecord()
		if write == nil {
			claim.Lane, claim.Entity = newID(), newID()
		}
		lease := must2(s.st.Take(ctx, claim))
		other := claim
		other.Holder, other.Lease = newID(), time.Second
		must2(s.st.Take(ctx, other))
		check(s.st.Extend(ctx, lease, time.Hour))
		call := provider.Call{Provider: "bank", Step: "pay", Operation: "charge", Key: "1", Window: day, Amount: provider.Amount{Minor: 1, Currency: "EUR"}}
		must(s.st.OpenCall(ctx, lease, call))
		check(s.st.CloseCall(ctx, lease, call, provider.Completed))
		check(s.st.DismissCalls(ctx, lease, who, why))
		check(s.st.ReleaseRecord(ctx, lease, store.Release{}))
		seen := func() int64 { return must(s.st.FindRecord(ctx, claim.ID)).Record.LockVersion }
		check(s.st.Resolve(ctx, store.Resolution{ClaimID: claim.ID, Seen: seen(), Generation: 1, Verb: store.ResolveReopened, Retention: day, Who: who, Why: why}, write))
		check(s.st.SettleRecord(ctx, must(s.st.Reclaim(ctx, claim, seen())), store.Ending{Entity: newID()}, write))
		letter := letterOf(claim.Claim, "payments")
		letter.Holds = new(newDeferred())
		check(s.st.SettleRecord(ctx, must(s.st.Renew(ctx, claim, seen())), store.Ending{Class: dedup.ClassPermanent, Letter: &letter, Who: who, Why: why}, write))
		s.redrive(ctx, letter.ID())
	}
	claim := newRecord()
	claim.NewKeys = 1000
	check(must2(s.st.BeginRecord(ctx, claim, nil)).Settle(ctx, store.Ending{}))
	check(must2(s.st.BeginRecord(ctx, claim, &must(s.st.Find(ctx, claim.ID, "")).Record)).Settle(ctx, store.Ending{}))
	for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable} {
		claim = newRecord()
		claim.Isolation, claim.Key.Scope, claim.NewKeys = level, dedup.RandomMessageID(), 10 // each key is counted in the table
		check(must2(s.st.BeginRecord(ctx, claim, nil)).Settle(ctx, store.Ending{}))
	}
}

// groups has callers wait for the only connection, so that they share statements.
func (s scene) groups(ctx context.Context) {
	var callers sync.WaitGroup
	for caller := range 24 {
		callers.Go(func() {
			claim := newRecord()
			claim.Lane[0] = byte(caller % 2)
			check(s.st.SettleRecord(ctx, must2(s.st.Take(ctx, claim)), store.Ending{}, nil))
		})
	}
	callers.Wait()
}

func (s scene) sagas(ctx context.Context) {
	check(s.st.SaveSagaRules(ctx, checkout, 1, []byte(`{}`)))
	s.handle(ctx, newClaim(young), func(ctx context.Context) { s.endSaga(ctx, s.openSaga(ctx)) })
	s.endSaga(ctx, s.openSaga(ctx))
	id := s.openSaga(ctx)
	for _, suspect := range []bool{true, false} {
		if wait := idle.WaitOf(s.st); wait != nil {
			resting, stop := context.WithTimeout(ctx, 100*time.Millisecond)
			wait(resting, map[string]int{checkout.Name: 1, quiet.Name: 1}, suspect, 20*time.Millisecond, nil)
			stop()
		}
		for _, taken := range must(s.st.TakeSagas(ctx, store.SagaWanted{Name: checkout.Name, Definition: 1, Suspect: suspect, Limit: 2, Lease: time.Hour})) {
			check(s.st.PostponeSaga(ctx, taken, time.Hour))
		}
	}
	must(s.st.SagaLog(ctx, id, page))
}

var running = store.SagaState{Status: store.SagaRunning, Step: "pay", Generation: 1}

func (s scene) openSaga(ctx context.Context) dedup.ClaimID {
	opening := store.SagaOpening{ID: newID(), Saga: checkout, Definition: 1, Key: dedup.Key{Scope: "shop", ID: "1"}, State: running, Data: []byte(`{}`)}
	must(s.st.OpenSaga(ctx, opening))
	must(s.st.OpenSaga(ctx, opening))
	must(s.st.SagaRules(ctx, checkout.Name, 1))
	must(s.st.SagaPauses(ctx, opening.ID))
	return opening.ID
}

func (s scene) endSaga(ctx context.Context, id dedup.ClaimID) {
	for _, change := range []store.SagaChange{
		{State: running, Definition: 1}, {State: running, Definition: 2}, {State: running, Definition: 2, Timer: store.SagaTimer{Set: true}},
		{State: store.SagaState{Status: store.SagaCompleted, Generation: 1}, Definition: 2},
	} {
		change.Event, change.Data = "done", []byte(`{}`)
		must(s.st.ChangeSaga(ctx, store.SagaLock{ID: id}, func(ctx context.Context, _ store.Saga) (store.SagaChange, error) {
			return change, s.handler(ctx)
		}))
	}
}

var limit = store.Limit{Messages: page, Bytes: 1 << 20}

func (s scene) outbox(ctx context.Context) {
	s.handle(ctx, newClaim(young), func(ctx context.Context) { // these go with the COMMIT, and those before a Cancel are staged
		check(s.st.Append(ctx, store.Message{Topic: "events"}, store.Message{Topic: "events"}))
	})
	s.handle(ctx, newClaim(young), func(ctx context.Context) {
		check(s.st.Append(ctx, store.Message{Topic: "events"}, store.Message{Topic: "events"}, store.Message{Topic: "events", Delay: time.Microsecond},
			store.Message{Topic: "events", Key: "k", Delay: day}))
		must(s.st.Cancel(ctx, store.Delayed{Topic: "events", Key: "k"}))
		must(s.st.Cancel(ctx, store.Delayed{Topic: "events", ID: "1"}))
	})
	must(s.st.MoveDue(ctx, page))
	relay := store.RelayID(newID())
	for _, bucket := range must(s.st.Lease(ctx, store.LeaseRequest{Relay: relay, For: time.Hour, Fresh: true, Unparked: []int{0, 1}})).Buckets {
		cursor := bucket.Cursor
		opening := must(s.st.Open(ctx, []string{cursor.Prev}))
		cursor.Last, cursor.Cur, cursor.High = opening.Starts[cursor.Prev], opening.Cur, opening.High
		must(s.st.SaveAndRead(ctx, cursor, limit))
		must(s.st.Read(ctx, []store.Cursor{cursor, cursor}, limit))
		if cursor.Bucket == 0 {
			s.parked(ctx, cursor)
			s.joint(ctx, cursor)
			s.idle(ctx, cursor.Finish())
		}
		check(s.st.Release(ctx, cursor.Finish()))
	}
	must(s.st.Tidy(ctx))
	must(s.st.Restored(ctx))
	check(s.st.Leave(ctx, relay))
}

func (s scene) parked(ctx context.Context, cursor store.Cursor) {
	for i, key := range []string{"k", "k", ""} {
		one := store.Outgoing{Message: store.Message{ID: "1", Topic: "events", Key: key}, Number: cursor.High - int64(i), At: young}
		check(s.st.Park(ctx, cursor, []store.Parked{{Outgoing: one}}))
	}
	must(s.st.Parked(ctx, 0, page))
	must(s.st.ReadHoldup(ctx, 0, limit, nil))
	must(s.st.ReadRetries(ctx, 0, limit, nil))
	check(s.st.Settle(ctx, cursor, []store.Outcome{{Number: cursor.High, Dead: true}, {Number: cursor.High - 2, Published: true}}))
	order := store.Order{Number: cursor.High, Who: who, Why: why, Expect: store.ParkedDead}
	check(s.st.EditHeaders(ctx, order, map[string]string{"a": "b"}, nil))
	check(s.st.SkipParked(ctx, order))
	order.Expect = ""
	check(s.st.RetryParked(ctx, order))
	check(s.st.DropParked(ctx, order))
}

// joint parks a message and removes it, in transactions like those that publish to a topic of the same database.
func (s scene) joint(ctx context.Context, cursor store.Cursor) {
	one := store.Outgoing{Message: store.Message{ID: "1", Topic: "events"}, Number: cursor.High, At: young}
	for _, step := range []rounds.Step{{Cursor: cursor, Parked: []store.Parked{{Outgoing: one}}}, {Cursor: cursor, Retried: []int64{one.Number}}} {
		before, after := rounds.BooksOf(s.st.(rounds.Holder)).Around([]rounds.Step{step})
		trip := streams.NewTrip(`SET LOCAL plan_cache_mode = force_generic_plan`)
		for _, statement := range append(before, after...) {
			trip.Queue(statement.SQL, statement.Args...)
		}
		check(streams.Commit(ctx, s.sink, trip))
	}
}

// emptyOutbox comes last, since it removes the rows that the other acts need.
func (s scene) emptyOutbox(ctx context.Context) {
	must(s.owner.Exec(ctx, `INSERT INTO outbox_cursor (bucket, epoch, prev, last_id, high_id, ahead, mark)
		SELECT 0, -1, '3:3:', 0, 0, 0, repeat('x', 1500) FROM generate_series(1, 400)`))
	must(s.st.Tidy(ctx))
	must(s.st.Expire(ctx, store.ExpiryOrder{Part: store.SweepPublished, Dry: true}))
	s.handle(ctx, newClaim(young), func(ctx context.Context) { check(s.st.Append(ctx, store.Message{Topic: "events"})) })
	must(s.st.Expire(ctx, store.ExpiryOrder{Part: store.SweepPublished}))
	check(s.st.SplitOutbox(ctx, store.Order{Who: who, Why: why}, old))
}

// look is what monitoring and operators read.
func (s scene) look(ctx context.Context) {
	must(s.st.Overview(ctx))
	must(s.st.State(ctx))
	must2(s.st.CountParkedUntil(ctx, time.Now()))
	must(s.st.Deferrals(ctx))
	must(s.st.Reports(ctx, page))
	must(s.st.FindReports(ctx, "", store.ReportsCurrent))
	must(s.st.BusiestScopes(ctx, page))
	must(s.st.StaleEntities(ctx, store.StaleQuery{}, page))
	must(s.st.ListParked(ctx, 0, page, false))
	must(s.st.ListParked(ctx, 0, page, true))
	must(s.st.ListSagas(ctx, checkout.Name, store.SagasParked, 0, page))
	must(s.st.ListSagas(ctx, checkout.Name, store.SagasLive, 0, page))
	must(s.st.Unresolved(ctx, billing.Name, 0, 0, page))
	for _, which := range []store.RecordChoice{store.ChooseUnresolved, store.ChooseProcessing, store.ChooseCompleted} {
		must(s.st.ListRecords(ctx, store.RecordQuery{Which: which}, page))
	}
	must(s.st.ListCalled(ctx, store.CallQuery{Provider: "bank"}, page))
	must(s.st.Repaired(ctx, page))
	must(s.st.Resolutions(ctx, page))
	must(s.st.Audit(ctx, page))
	for _, which := range []store.TrailQuery{{}, {ClaimID: newID()}, {Before: young}, {Consumer: billing.Name, About: store.AboutLetter}} {
		must(s.st.Trail(ctx, which, page))
	}
}

// erase reads two chunks of each place, and erases a row of those that other acts don't drop from.
func (s scene) erase(ctx context.Context) {
	for _, place := range must(s.st.Places(ctx)) {
		var key []string
		if rows[place] != "" {
			must(s.st.Search(ctx, place, nil, func(one store.Content) { key = one.Key }))
		}
		if key == nil {
			continue
		}
		must(s.st.Search(ctx, place, key, func(store.Content) {}))
		if place != "outbox_slot_0" && place != "outbox_parked" && place != "inbox_deferred" {
			must(s.st.Erase(ctx, store.ErasureOrder{Place: place, Key: key, Fields: map[string]string{"why": ""}, Who: who, Why: why}))
		}
	}
	check(s.st.NoteErasure(ctx, who, why, "nothing"))
}

// expired gives a sweeper one row of each kind to delete.
const expired = `
UPDATE consumer SET forgotten = now() - interval '2 days';
UPDATE sweep SET done_at = NULL, position = 0;
UPDATE inbox SET at = '2000-01-01', failed = true WHERE ctid = (SELECT ctid FROM inbox LIMIT 1);
UPDATE inbox_attempt SET last_at = '2000-01-01' WHERE ctid = (SELECT ctid FROM inbox_attempt LIMIT 1);
UPDATE dead_letter SET last_at = '2000-01-01' WHERE ctid = (SELECT ctid FROM dead_letter LIMIT 1);
UPDATE saga SET ended_at = '2000-01-01' WHERE ctid = (SELECT ctid FROM saga WHERE ended_at IS NOT NULL LIMIT 1);
INSERT INTO claim_audit (at, consumer, verb, who, why) VALUES ('2000-01-01', 1, 'drop', 'ann', 'test');
INSERT INTO idempotency_store (claim_id, saga, consumer, scope, idempotency_key, status, completed_at, expires_at, response_body)
VALUES (gen_random_uuid(), gen_random_uuid(), 1, 'shop', '1', 'COMPLETED', '2000-01-01', '2000-01-01', '')`

func (s scene) sweep(ctx context.Context) {
	must(s.owner.Exec(ctx, expired))
	over := young.Add(-50 * day)
	must(s.owner.Exec(ctx, `INSERT INTO `+dayTable(over)+` (at, consumer, failed, claim_id) VALUES ($1, 1, true, $2)`, over, [16]byte(newClaim(over).ID)))
	for _, dry := range []bool{true, false} {
		for _, part := range store.SweepParts() {
			must(s.st.Sweep(ctx, store.SweepOrder{Part: part, Rows: 100, Outage: day, Dry: dry}))
		}
		for _, part := range []store.SweepPart{store.SweepLetters, store.SweepAudit} {
			must(s.st.Expire(ctx, store.ExpiryOrder{Part: part, After: day, Dry: dry}))
		}
	}
}
