package memory

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// These methods only pass a call on. Those that open a transaction are in transaction.go.

func (c *client) Append(ctx context.Context, messages ...store.Message) error {
	return c.join(ctx, func() error { return c.store.Append(ctx, messages...) })
}

func (c *client) Appended() (rung <-chan struct{}, stop func()) { return c.store.Appended() }

func (c *client) SwapCaller(ctx context.Context, claim store.Claim, former, next string) (string, store.Turn, error) {
	return askTwo(ctx, c.call, func() (string, store.Turn, error) { return c.store.SwapCaller(ctx, claim, former, next) })
}

func (c *client) AppliedVersion(ctx context.Context, entity [16]byte) (version int64, has bool, err error) {
	return askTwo(ctx, c.call, func() (int64, bool, error) { return c.store.AppliedVersion(ctx, entity) })
}

func (c *client) Audit(ctx context.Context, limit int) ([]store.AuditEntry, error) {
	return ask(ctx, c.call, func() ([]store.AuditEntry, error) { return c.store.Audit(ctx, limit) })
}

func (c *client) BeginRuns(ctx context.Context, consumer store.Consumer, claims []dedup.ClaimID, alone bool) ([]int, error) {
	return ask(ctx, c.call, func() ([]int, error) { return c.store.BeginRuns(ctx, consumer, claims, alone) })
}

func (c *client) Bounds() store.Bounds { return c.store.Bounds() }

func (c *client) BusiestScopes(ctx context.Context, limit int) ([]store.BusyScope, error) {
	return ask(ctx, c.call, func() ([]store.BusyScope, error) { return c.store.BusiestScopes(ctx, limit) })
}

func (c *client) Calls(ctx context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	return ask(ctx, c.call, func() ([]store.MadeCall, error) { return c.store.Calls(ctx, id) })
}

func (c *client) Cancel(ctx context.Context, which store.Delayed) (int, error) {
	return ask(ctx, c.join, func() (int, error) { return c.store.Cancel(ctx, which) })
}

func (c *client) Check(ctx context.Context, use store.Use) error {
	return c.call(ctx, func() error { return memory.Backend{Store: c.store}.Check(ctx, use) })
}

func (c *client) ClaimAlso(ctx context.Context, asked store.Claim) (*store.Held, error) {
	return ask(ctx, c.join, func() (*store.Held, error) { return c.store.ClaimAlso(ctx, asked) })
}

func (c *client) Classify(err error) dedup.Class { return c.store.Classify(err) }

func (c *client) CloseCall(ctx context.Context, lease store.RecordLease, asked provider.Call, outcome provider.Outcome) error {
	return c.call(ctx, func() error { return c.store.CloseCall(ctx, lease, asked, outcome) })
}

func (c *client) Contract(ctx context.Context, name string) (store.Contract, error) {
	return ask(ctx, c.call, func() (store.Contract, error) { return c.store.Contract(ctx, name) })
}

func (c *client) Contracts(ctx context.Context) ([]store.Contract, error) {
	return ask(ctx, c.call, func() ([]store.Contract, error) { return c.store.Contracts(ctx) })
}

func (c *client) CountParkedUntil(ctx context.Context, until time.Time) (count int64, since time.Time, err error) {
	return askTwo(ctx, c.call, func() (int64, time.Time, error) { return c.store.CountParkedUntil(ctx, until) })
}

func (c *client) Defer(ctx context.Context, message store.Deferred, delay time.Duration) (bool, error) {
	return ask(ctx, c.call, func() (bool, error) { return c.store.Defer(ctx, message, delay) })
}

func (c *client) DeferAll(ctx context.Context, messages []store.Deferred) (bool, error) {
	return ask(ctx, c.call, func() (bool, error) { return c.store.DeferAll(ctx, messages) })
}

func (c *client) Deferrals(ctx context.Context) ([]store.Deferrals, error) {
	return ask(ctx, c.call, func() ([]store.Deferrals, error) { return c.store.Deferrals(ctx) })
}

func (c *client) DismissCalls(ctx context.Context, lease store.RecordLease, who, why string) error {
	return c.call(ctx, func() error { return c.store.DismissCalls(ctx, lease, who, why) })
}

func (c *client) Distrust(ctx context.Context, order store.DistrustOrder) error {
	return c.call(ctx, func() error { return c.store.Distrust(ctx, order) })
}

func (c *client) Distrusted(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	return ask(ctx, c.join, func() (time.Time, error) { return c.store.Distrusted(ctx, consumer) })
}

func (c *client) DropLetter(ctx context.Context, order store.LetterOrder) error {
	return c.call(ctx, func() error { return c.store.DropLetter(ctx, order) })
}

func (c *client) DropParked(ctx context.Context, order store.Order) error {
	return c.call(ctx, func() error { return c.store.DropParked(ctx, order) })
}

func (c *client) Dropped(ctx context.Context, letter [16]byte) (time.Time, error) {
	return ask(ctx, c.call, func() (time.Time, error) { return c.store.Dropped(ctx, letter) })
}

func (c *client) EditHeaders(ctx context.Context, order store.Order, set map[string]string, unset []string) error {
	return c.call(ctx, func() error { return c.store.EditHeaders(ctx, order, set, unset) })
}

func (c *client) EndRuns(ctx context.Context, claims []dedup.ClaimID) error {
	return c.call(ctx, func() error { return c.store.EndRuns(ctx, claims) })
}

func (c *client) Erase(ctx context.Context, order store.ErasureOrder) (bool, error) {
	return ask(ctx, c.call, func() (bool, error) { return c.store.Erase(ctx, order) })
}

func (c *client) Expire(ctx context.Context, order store.ExpiryOrder) (store.Expired, error) {
	return ask(ctx, c.call, func() (store.Expired, error) { return c.store.Expire(ctx, order) })
}

func (c *client) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	return c.call(ctx, func() error { return c.store.Extend(ctx, lease, length) })
}

func (c *client) Fail(ctx context.Context, failure store.Failure) (store.Settlement, error) {
	return ask(ctx, c.call, func() (store.Settlement, error) { return c.store.Fail(ctx, failure) })
}

func (c *client) Find(ctx context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	return ask(ctx, c.call, func() (*store.HeldRecord, error) { return c.store.Find(ctx, id, scope) })
}

func (c *client) FindClaim(ctx context.Context, id dedup.ClaimID) (store.FoundClaim, error) {
	return ask(ctx, c.call, func() (store.FoundClaim, error) { return c.store.FindClaim(ctx, id) })
}

func (c *client) FindDeferred(ctx context.Context, claim dedup.ClaimID) ([]store.DeferredState, error) {
	return ask(ctx, c.call, func() ([]store.DeferredState, error) { return c.store.FindDeferred(ctx, claim) })
}

func (c *client) FindLetter(ctx context.Context, id [16]byte) (store.StoredLetter, error) {
	return ask(ctx, c.call, func() (store.StoredLetter, error) { return c.store.FindLetter(ctx, id) })
}

func (c *client) FindRecord(ctx context.Context, id dedup.ClaimID) (store.RecordState, error) {
	return ask(ctx, c.call, func() (store.RecordState, error) { return c.store.FindRecord(ctx, id) })
}

func (c *client) FindReports(ctx context.Context, consumer string, which store.ReportSet) ([]store.Reported, error) {
	return ask(ctx, c.call, func() ([]store.Reported, error) { return c.store.FindReports(ctx, consumer, which) })
}

func (c *client) FindSaga(ctx context.Context, id dedup.ClaimID) (store.Saga, error) {
	return ask(ctx, c.call, func() (store.Saga, error) { return c.store.FindSaga(ctx, id) })
}

func (c *client) FinishDeferred(ctx context.Context, message store.Due) error {
	return c.call(ctx, func() error { return c.store.FinishDeferred(ctx, message) })
}

func (c *client) Forecast(ctx context.Context, letters []store.StoredLetter) ([]store.Forecast, error) {
	return ask(ctx, c.call, func() ([]store.Forecast, error) { return c.store.Forecast(ctx, letters) })
}

func (c *client) ForgetClaim(ctx context.Context, order store.ClaimOrder) error {
	return c.call(ctx, func() error { return c.store.ForgetClaim(ctx, order) })
}

func (c *client) Forgotten(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	return ask(ctx, c.join, func() (time.Time, error) { return c.store.Forgotten(ctx, consumer) })
}

// Home has the parts of that of a Postgres whose replicas have always run.
func (c *client) Home(ctx context.Context) (string, error) {
	return ask(ctx, c.call, func() (string, error) {
		own, err := c.store.Home(ctx)
		return fmt.Sprint(own, " 15 cluster ", c.timeline.Load(), " 1 shop synchronous"), err
	})
}

func (c *client) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	return ask(ctx, c.call, func() (store.Lease, error) { return c.store.Lease(ctx, request) })
}

func (c *client) Leave(ctx context.Context, relay store.RelayID) error {
	return c.call(ctx, func() error { return c.store.Leave(ctx, relay) })
}

func (c *client) Letters(ctx context.Context, consumer string, limit int) ([]store.StoredLetter, error) {
	return ask(ctx, c.call, func() ([]store.StoredLetter, error) { return c.store.Letters(ctx, consumer, limit) })
}

func (c *client) ListCalled(ctx context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	return ask(ctx, c.call, func() ([]store.RecordState, error) { return c.store.ListCalled(ctx, which, limit) })
}

func (c *client) ListLanes(ctx context.Context, consumer string, limit int) ([]store.DeferredLane, error) {
	return ask(ctx, c.call, func() ([]store.DeferredLane, error) { return c.store.ListLanes(ctx, consumer, limit) })
}

func (c *client) ListLetters(ctx context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error) {
	return ask(ctx, c.call, func() ([]store.StoredLetter, error) { return c.store.ListLetters(ctx, which, limit) })
}

func (c *client) ListParked(ctx context.Context, after int64, limit int, dead bool) ([]store.ParkedMessage, error) {
	return ask(ctx, c.call, func() ([]store.ParkedMessage, error) { return c.store.ListParked(ctx, after, limit, dead) })
}

func (c *client) ListRecords(ctx context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	return ask(ctx, c.call, func() ([]store.RecordState, error) { return c.store.ListRecords(ctx, which, limit) })
}

func (c *client) ListSagas(ctx context.Context, name string, which store.SagaSet, skip, limit int) ([]store.Saga, error) {
	return ask(ctx, c.call, func() ([]store.Saga, error) { return c.store.ListSagas(ctx, name, which, skip, limit) })
}

func (c *client) MaxBatch() int { return c.store.MaxBatch() }

func (c *client) MaxTimedRetention() time.Duration { return c.store.MaxTimedRetention() }

func (c *client) MaxUnits() int { return c.store.MaxUnits() }

func (c *client) MoveDue(ctx context.Context, limit int) (int, error) {
	return ask(ctx, c.call, func() (int, error) { return c.store.MoveDue(ctx, limit) })
}

func (c *client) NoteErasure(ctx context.Context, who, why, summary string) error {
	return c.call(ctx, func() error { return c.store.NoteErasure(ctx, who, why, summary) })
}

func (c *client) NoteReveal(ctx context.Context, reveal store.Reveal) error {
	return c.call(ctx, func() error { return c.store.NoteReveal(ctx, reveal) })
}

func (c *client) NoteStale(ctx context.Context, claim store.Claim) error {
	return c.call(ctx, func() error { return c.store.NoteStale(ctx, claim) })
}

func (c *client) Now(ctx context.Context) (time.Time, error) {
	return ask(ctx, c.call, func() (time.Time, error) { return c.store.Now(ctx) })
}

func (c *client) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	return ask(ctx, c.call, func() (store.Opening, error) { return c.store.Open(ctx, beginnings) })
}

func (c *client) OpenCall(ctx context.Context, lease store.RecordLease, asked provider.Call) (string, error) {
	return ask(ctx, c.call, func() (string, error) { return c.store.OpenCall(ctx, lease, asked) })
}

func (c *client) OpenSaga(ctx context.Context, opening store.SagaOpening) (*store.Saga, error) {
	return ask(ctx, c.join, func() (*store.Saga, error) { return c.store.OpenSaga(ctx, opening) })
}

func (c *client) Overview(ctx context.Context) (store.Overview, error) {
	return ask(ctx, c.call, func() (store.Overview, error) { return c.store.Overview(ctx) })
}

func (c *client) Park(ctx context.Context, cursor store.Cursor, parked []store.Parked) error {
	return c.call(ctx, func() error { return c.store.Park(ctx, cursor, parked) })
}

func (c *client) Parked(ctx context.Context, bucket, limit int) (store.Holdup, error) {
	return ask(ctx, c.call, func() (store.Holdup, error) { return c.store.Parked(ctx, bucket, limit) })
}

func (c *client) PeekClaim(ctx context.Context, asked store.Claim) (held *store.Held, forgotten time.Time, err error) {
	return askTwo(ctx, c.join, func() (*store.Held, time.Time, error) { return c.store.PeekClaim(ctx, asked) })
}

func (c *client) Places(ctx context.Context) ([]string, error) {
	return ask(ctx, c.call, func() ([]string, error) { return c.store.Places(ctx) })
}

func (c *client) PostponeSaga(ctx context.Context, taken store.TakenSaga, after time.Duration) error {
	return c.call(ctx, func() error { return c.store.PostponeSaga(ctx, taken, after) })
}

func (c *client) Prepare(ctx context.Context) error {
	return c.call(ctx, func() error { return memory.Backend{Store: c.store}.Prepare(ctx) })
}

func (c *client) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	return c.call(ctx, func() error { return c.store.Quarantine(ctx, letter) })
}

func (c *client) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	return ask(ctx, c.call, func() ([]store.Page, error) { return c.store.Read(ctx, cursors, limit) })
}

func (c *client) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, except []string) (store.Holdup, error) {
	return ask(ctx, c.call, func() (store.Holdup, error) { return c.store.ReadHoldup(ctx, bucket, limit, except) })
}

func (c *client) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return ask(ctx, c.call, func() (store.RecordLease, error) { return c.store.Reclaim(ctx, claim, seen) })
}

func (c *client) Redrive(ctx context.Context, order store.RedriveOrder) (time.Duration, error) {
	return ask(ctx, c.call, func() (time.Duration, error) { return c.store.Redrive(ctx, order) })
}

func (c *client) Release(ctx context.Context, cursor store.Cursor) error {
	return c.call(ctx, func() error { return c.store.Release(ctx, cursor) })
}

func (c *client) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return c.call(ctx, func() error { return c.store.ReleaseRecord(ctx, lease, ended) })
}

func (c *client) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return ask(ctx, c.call, func() (store.RecordLease, error) { return c.store.Renew(ctx, claim, seen) })
}

func (c *client) Repaired(ctx context.Context, limit int) ([]store.RepairEntry, error) {
	return ask(ctx, c.call, func() ([]store.RepairEntry, error) { return c.store.Repaired(ctx, limit) })
}

func (c *client) ReportConsumer(ctx context.Context, told store.Report) error {
	return c.call(ctx, func() error { return c.store.ReportConsumer(ctx, told) })
}

func (c *client) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	return ask(ctx, c.call, func() ([]store.Reported, error) { return c.store.Reports(ctx, limit) })
}

func (c *client) ResetOutbox(ctx context.Context, order store.Order) error {
	return c.call(ctx, func() error { return c.store.ResetOutbox(ctx, order) })
}

func (c *client) ResetVersions(ctx context.Context, order store.VersionOrder) (int64, error) {
	return ask(ctx, c.call, func() (int64, error) { return c.store.ResetVersions(ctx, order) })
}

func (c *client) Resolutions(ctx context.Context, limit int) ([]store.ResolvedEntry, error) {
	return ask(ctx, c.call, func() ([]store.ResolvedEntry, error) { return c.store.Resolutions(ctx, limit) })
}

func (c *client) RetireConsumer(ctx context.Context, order store.RetireOrder) error {
	return c.call(ctx, func() error { return c.store.RetireConsumer(ctx, order) })
}

func (c *client) RetireJob(ctx context.Context, name, who, why string) error {
	return c.call(ctx, func() error { return c.store.RetireJob(ctx, name, who, why) })
}

func (c *client) Retriers(ctx context.Context) ([]store.RetrierState, error) {
	return ask(ctx, c.call, func() ([]store.RetrierState, error) { return c.store.Retriers(ctx) })
}

func (c *client) RetryDeferred(ctx context.Context, order store.DeferralOrder) (int64, error) {
	return ask(ctx, c.call, func() (int64, error) { return c.store.RetryDeferred(ctx, order) })
}

func (c *client) RetryParked(ctx context.Context, order store.Order) error {
	return c.call(ctx, func() error { return c.store.RetryParked(ctx, order) })
}

func (c *client) ReturnDeferred(ctx context.Context, message store.Due, delay time.Duration) error {
	return c.call(ctx, func() error { return c.store.ReturnDeferred(ctx, message, delay) })
}

func (c *client) SagaLog(ctx context.Context, id dedup.ClaimID, limit int) ([]store.SagaEntry, error) {
	return ask(ctx, c.call, func() ([]store.SagaEntry, error) { return c.store.SagaLog(ctx, id, limit) })
}

func (c *client) SagaPauses(ctx context.Context, id dedup.ClaimID) (bool, error) {
	return ask(ctx, c.join, func() (bool, error) { return c.store.SagaPauses(ctx, id) })
}

func (c *client) SagaRules(ctx context.Context, name string, definition int) ([]byte, error) {
	return ask(ctx, c.join, func() ([]byte, error) { return c.store.SagaRules(ctx, name, definition) })
}

func (c *client) SagasDue() (rung <-chan struct{}, stop func()) { return c.store.SagasDue() }

func (c *client) Save(ctx context.Context, cursor store.Cursor) error {
	return c.call(ctx, func() error { return c.store.Save(ctx, cursor) })
}

func (c *client) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	return ask(ctx, c.call, func() (store.Page, error) { return c.store.SaveAndRead(ctx, cursor, limit) })
}

func (c *client) SaveAudited(ctx context.Context, contract store.Contract, entry store.TrailEntry) error {
	return c.call(ctx, func() error { return c.store.SaveAudited(ctx, contract, entry) })
}

func (c *client) SaveContract(ctx context.Context, contract store.Contract) error {
	return c.call(ctx, func() error { return c.store.SaveContract(ctx, contract) })
}

func (c *client) SaveSagaRules(ctx context.Context, saga store.Consumer, definition int, rules []byte) error {
	return c.call(ctx, func() error { return c.store.SaveSagaRules(ctx, saga, definition, rules) })
}

func (c *client) Search(ctx context.Context, place string, after []string, see func(store.Content)) ([]string, error) {
	return ask(ctx, c.call, func() ([]string, error) { return c.store.Search(ctx, place, after, see) })
}

func (c *client) Settle(ctx context.Context, cursor store.Cursor, outcomes []store.Outcome) error {
	return c.call(ctx, func() error { return c.store.Settle(ctx, cursor, outcomes) })
}

func (c *client) SkipParked(ctx context.Context, order store.Order) error {
	return c.call(ctx, func() error { return c.store.SkipParked(ctx, order) })
}

func (c *client) StaleEntities(ctx context.Context, which store.StaleQuery, limit int) ([]store.StaleEntity, error) {
	return ask(ctx, c.call, func() ([]store.StaleEntity, error) { return c.store.StaleEntities(ctx, which, limit) })
}

func (c *client) Standings(ctx context.Context, claims []dedup.ClaimID) ([]store.Standing, error) {
	return ask(ctx, c.call, func() ([]store.Standing, error) { return c.store.Standings(ctx, claims) })
}

func (c *client) State(ctx context.Context) (store.OutboxState, error) {
	return ask(ctx, c.call, func() (store.OutboxState, error) { return c.store.State(ctx) })
}

func (c *client) Sweep(ctx context.Context, order store.SweepOrder) (store.Swept, error) {
	return ask(ctx, c.call, func() (store.Swept, error) { return c.store.Sweep(ctx, order) })
}

func (c *client) Take(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	lease, held, err = askTwo(ctx, c.call, func() (store.RecordLease, *store.HeldRecord, error) { return c.store.Take(ctx, claim) })
	lease.Namespace = c.namespace
	return lease, held, err
}

func (c *client) TakeDeferred(ctx context.Context, of store.Retrier, limit int, lease time.Duration) (taken []store.Due, next time.Duration, err error) {
	return askTwo(ctx, c.call, func() ([]store.Due, time.Duration, error) { return c.store.TakeDeferred(ctx, of, limit, lease) })
}

func (c *client) TakeSagas(ctx context.Context, wanted store.SagaWanted) ([]store.TakenSaga, error) {
	return ask(ctx, c.call, func() ([]store.TakenSaga, error) { return c.store.TakeSagas(ctx, wanted) })
}

func (c *client) TendDeferred(ctx context.Context, of store.Retrier, every time.Duration, most int) (int, error) {
	return ask(ctx, c.call, func() (int, error) { return c.store.TendDeferred(ctx, of, every, most) })
}

func (c *client) Tidy(ctx context.Context) (store.Tidied, error) {
	return ask(ctx, c.call, func() (store.Tidied, error) { return c.store.Tidy(ctx) })
}

func (c *client) Trail(ctx context.Context, which store.TrailQuery, limit int) ([]store.TrailEntry, error) {
	return ask(ctx, c.call, func() ([]store.TrailEntry, error) { return c.store.Trail(ctx, which, limit) })
}

func (c *client) TxFrom(ctx context.Context) (*memory.Tx, error) { return c.store.TxFrom(ctx) }

func (c *client) Ungranted(ctx context.Context) ([]store.Ungranted, error) {
	return ask(ctx, c.call, func() ([]store.Ungranted, error) { return memory.Backend{Store: c.store}.Ungranted(ctx) })
}

func (c *client) Unresolved(ctx context.Context, consumer string, grace time.Duration, skip, limit int) ([]store.Unresolved, error) {
	return ask(ctx, c.call, func() ([]store.Unresolved, error) { return c.store.Unresolved(ctx, consumer, grace, skip, limit) })
}

func (c *client) WatchContract(ctx context.Context, name string, revision int64, every time.Duration) (news <-chan struct{}, stop func()) {
	return c.store.WatchContract(ctx, name, revision, every)
}

func (c *client) WatchDeferred(ctx context.Context, of store.Retrier, every time.Duration) (news <-chan struct{}, stop func()) {
	return c.store.WatchDeferred(ctx, of, every)
}

func (c *client) WatchOutbox(ctx context.Context, beyond store.Opening, every time.Duration) (news <-chan struct{}, stop func()) {
	return c.store.WatchOutbox(ctx, beyond, every)
}
