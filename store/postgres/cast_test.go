package postgres_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/store/storetest"
)

// cast is a store in which each does what is its own, with the rights of that: a service, as which the
// embedded store works, a relay, a sweeper, and people who read or repair.
type cast struct {
	*postgres.Store
	relay, sweeper, reader, operator, eraser *postgres.Store
}

func (c cast) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	return c.relay.Lease(ctx, request)
}
func (c cast) Release(ctx context.Context, cursor store.Cursor) error {
	return c.relay.Release(ctx, cursor)
}
func (c cast) Leave(ctx context.Context, relay store.RelayID) error { return c.relay.Leave(ctx, relay) }
func (c cast) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	return c.relay.Open(ctx, beginnings)
}
func (c cast) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	return c.relay.Read(ctx, cursors, limit)
}
func (c cast) Save(ctx context.Context, cursor store.Cursor) error { return c.relay.Save(ctx, cursor) }
func (c cast) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	return c.relay.SaveAndRead(ctx, cursor, limit)
}
func (c cast) Park(ctx context.Context, cursor store.Cursor, parked []store.Parked) error {
	return c.relay.Park(ctx, cursor, parked)
}
func (c cast) Parked(ctx context.Context, bucket, limit int) (store.Holdup, error) {
	return c.relay.Parked(ctx, bucket, limit)
}
func (c cast) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, except []string) (store.Holdup, error) {
	return c.relay.ReadHoldup(ctx, bucket, limit, except)
}
func (c cast) Settle(ctx context.Context, cursor store.Cursor, outcomes []store.Outcome) error {
	return c.relay.Settle(ctx, cursor, outcomes)
}
func (c cast) Tidy(ctx context.Context) (store.Tidied, error) { return c.relay.Tidy(ctx) }
func (c cast) MoveDue(ctx context.Context, limit int) (int, error) {
	return c.relay.MoveDue(ctx, limit)
}

func (c cast) Sweep(ctx context.Context, order store.SweepOrder) (store.Swept, error) {
	return c.sweeper.Sweep(ctx, order)
}

func (c cast) Expire(ctx context.Context, order store.ExpiryOrder) (store.Expired, error) {
	if order.Part == store.SweepPublished {
		return c.relay.Expire(ctx, order)
	}
	return c.eraser.Expire(ctx, order)
}

func (c cast) SaveAudited(ctx context.Context, contract store.Contract, entry store.TrailEntry) error {
	return c.operator.SaveAudited(ctx, contract, entry)
}

func (c cast) RetireConsumer(ctx context.Context, order store.RetireOrder) error {
	return c.operator.RetireConsumer(ctx, order)
}

func (c cast) Letters(ctx context.Context, consumer string, limit int) ([]store.StoredLetter, error) {
	return c.reader.Letters(ctx, consumer, limit)
}
func (c cast) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	return c.reader.Reports(ctx, limit)
}

// Metrics and health of a service ask this, too.
func (c cast) Overview(ctx context.Context) (store.Overview, error) {
	if _, err := c.Store.Overview(ctx); err != nil {
		return store.Overview{}, err
	}
	return c.reader.Overview(ctx)
}

// So do its webhooks.
func (c cast) Standings(ctx context.Context, claims []dedup.ClaimID) ([]store.Standing, error) {
	if _, err := c.Store.Standings(ctx, claims); err != nil {
		return nil, err
	}
	return c.reader.Standings(ctx, claims)
}

// And its sagas, before they pass over a step that is partly done.
func (c cast) SagaLog(ctx context.Context, id dedup.ClaimID, limit int) ([]store.SagaEntry, error) {
	if _, err := c.Store.SagaLog(ctx, id, limit); err != nil {
		return nil, err
	}
	return c.reader.SagaLog(ctx, id, limit)
}

func (c cast) Forecast(ctx context.Context, letters []store.StoredLetter) ([]store.Forecast, error) {
	return c.reader.Forecast(ctx, letters)
}
func (c cast) BusiestScopes(ctx context.Context, limit int) ([]store.BusyScope, error) {
	return c.reader.BusiestScopes(ctx, limit)
}
func (c cast) Resolutions(ctx context.Context, limit int) ([]store.ResolvedEntry, error) {
	return c.reader.Resolutions(ctx, limit)
}
func (c cast) ListSagas(ctx context.Context, name string, which store.SagaSet, skip, limit int) ([]store.Saga, error) {
	return c.reader.ListSagas(ctx, name, which, skip, limit)
}
func (c cast) SagaRules(ctx context.Context, name string, definition int) ([]byte, error) {
	return c.reader.SagaRules(ctx, name, definition)
}
func (c cast) ListParked(ctx context.Context, after int64, limit int, dead bool) ([]store.ParkedMessage, error) {
	return c.reader.ListParked(ctx, after, limit, dead)
}
func (c cast) State(ctx context.Context) (store.OutboxState, error) {
	if _, err := c.Store.State(ctx); err != nil {
		return store.OutboxState{}, err
	}
	return c.reader.State(ctx)
}
func (c cast) Audit(ctx context.Context, limit int) ([]store.AuditEntry, error) {
	return c.reader.Audit(ctx, limit)
}
func (c cast) FindRecord(ctx context.Context, id dedup.ClaimID) (store.RecordState, error) {
	return c.reader.FindRecord(ctx, id)
}
func (c cast) ListRecords(ctx context.Context, which store.RecordQuery, limit int) ([]store.RecordState, error) {
	return c.reader.ListRecords(ctx, which, limit)
}
func (c cast) ListCalled(ctx context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	return c.reader.ListCalled(ctx, which, limit)
}
func (c cast) FindClaim(ctx context.Context, id dedup.ClaimID) (store.FoundClaim, error) {
	return c.reader.FindClaim(ctx, id)
}
func (c cast) ListLetters(ctx context.Context, which store.LetterQuery, limit int) ([]store.StoredLetter, error) {
	return c.reader.ListLetters(ctx, which, limit)
}
func (c cast) FindLetter(ctx context.Context, id [16]byte) (store.StoredLetter, error) {
	return c.reader.FindLetter(ctx, id)
}
func (c cast) Repaired(ctx context.Context, limit int) ([]store.RepairEntry, error) {
	return c.reader.Repaired(ctx, limit)
}

// by is a service for some, and a person for others.
func (c cast) by(id dedup.ClaimID) *postgres.Store {
	if id[0]&1 == 0 {
		return c.operator
	}
	return c.Store
}
func (c cast) Resolve(ctx context.Context, resolution store.Resolution, write func(ctx context.Context) error) error {
	return c.by(resolution.ClaimID).Resolve(ctx, resolution, write)
}
func (c cast) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(ctx context.Context, found store.Saga) (store.SagaChange, error)) (store.Saga, error) {
	return c.by(lock.ID).ChangeSaga(ctx, lock, change)
}

func (c cast) RetryParked(ctx context.Context, order store.Order) error {
	return c.operator.RetryParked(ctx, order)
}
func (c cast) SkipParked(ctx context.Context, order store.Order) error {
	return c.operator.SkipParked(ctx, order)
}
func (c cast) DropParked(ctx context.Context, order store.Order) error {
	return c.operator.DropParked(ctx, order)
}
func (c cast) EditHeaders(ctx context.Context, order store.Order, set map[string]string, unset []string) error {
	return c.operator.EditHeaders(ctx, order, set, unset)
}
func (c cast) ResetOutbox(ctx context.Context, order store.Order) error {
	return c.operator.ResetOutbox(ctx, order)
}
func (c cast) ForgetClaim(ctx context.Context, order store.ClaimOrder) error {
	return c.operator.ForgetClaim(ctx, order)
}
func (c cast) Redrive(ctx context.Context, order store.RedriveOrder) (time.Duration, error) {
	return c.operator.Redrive(ctx, order)
}
func (c cast) DropLetter(ctx context.Context, order store.LetterOrder) error {
	return c.operator.DropLetter(ctx, order)
}
func (c cast) Distrust(ctx context.Context, order store.DistrustOrder) error {
	return c.operator.Distrust(ctx, order)
}

// recorder notes each statement once, with arguments that were sent with it.
type recorder struct {
	mu   sync.Mutex
	sent map[string][]any
}

func (r *recorder) note(sql string, args []any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, is := r.sent[sql]; !is {
		r.sent[sql] = slices.Clone(args)
	}
}

// all returns a copy, since a store looks for a relay in the background.
func (r *recorder) all() map[string][]any {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.sent)
}

func (r *recorder) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	r.note(data.SQL, data.Args)
	return ctx
}
func (*recorder) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
func (*recorder) TraceBatchStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceBatchStartData) context.Context {
	return ctx
}
func (r *recorder) TraceBatchQuery(_ context.Context, _ *pgx.Conn, data pgx.TraceBatchQueryData) {
	r.note(data.SQL, data.Args)
}
func (*recorder) TraceBatchEnd(context.Context, *pgx.Conn, pgx.TraceBatchEndData) {}

// poolOf returns a pool of a role, whose statements are recorded.
func poolOf(db *pgtest.DB, role string, by *recorder) *pgxpool.Pool {
	return db.PoolFor(role, func(config *pgxpool.Config) {
		config.ConnConfig.RuntimeParams["role"] = role
		config.ConnConfig.Tracer = by
	})
}

// playing is a store of a role that has rights for what it is named after.
func playing(t *testing.T, db *pgtest.DB, role string, by *recorder) *postgres.Store {
	t.Helper()
	st, err := postgres.New(poolOf(db, role, by), postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return st
}

func castBackend(db *pgtest.DB, st cast) storetest.Backend {
	b := backend(db, st.Store)
	b.Inbox, b.Letters, b.Outbox, b.Operator, b.Records, b.Calls, b.Resolver, b.Sagas, b.Repairs, b.Sweeping, b.Watched = st, st, st, st, st, st, st, st, st, st, st
	return b
}

// seldom does what a relay does after a million messages, and a reset.
func seldom(t *testing.T, db *pgtest.DB, st cast) {
	t.Helper()
	append1(t, db, st.Store, "1")
	_, err := st.reader.Restored(t.Context())
	require.NoError(t, err)
	exec := func(sql string) {
		t.Helper()
		_, err := db.Pool.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	exec(`SELECT setval('` + table(db, "outbox_id") + `', last_value + (1 << 20)) FROM ` + table(db, "outbox_id"))
	exec(`INSERT INTO ` + table(db, "outbox_cursor") + ` (epoch, last_id, high_id, ahead, bucket, prev, mark)
SELECT 0, 0, 0, 0, i % 16, '1:1:', '' FROM generate_series(1, 10000) AS i`)
	r := newRelay(t, st.relay)
	require.Equal(t, []string{"1"}, r.read())
	require.Eventually(t, func() bool {
		done, err := st.Tidy(t.Context())
		require.NoError(t, err)
		return done.Emptied == 1
	}, patience, 10*time.Millisecond)
	require.NoError(t, st.relay.Leave(t.Context(), store.RelayID{1}))
	restored, err := st.reader.Restored(t.Context())
	require.NoError(t, err)
	require.False(t, restored)
	for _, watcher := range []store.Contracts{st.relay, st.sweeper} { // for a restore
		_, err = watcher.Contracts(t.Context())
		require.NoError(t, err)
	}
	_, err = st.operator.MoveDue(t.Context(), 1)
	require.NoError(t, err)
	require.NoError(t, st.ResetOutbox(t.Context(), store.Order{Who: "ann", Why: "test"}))
}

func (c cast) Contracts(ctx context.Context) ([]store.Contract, error) {
	return c.reader.Contracts(ctx)
}

func (c cast) StaleEntities(ctx context.Context, which store.StaleQuery, limit int) ([]store.StaleEntity, error) {
	return c.reader.StaleEntities(ctx, which, limit)
}

func (c cast) ResetVersions(ctx context.Context, order store.VersionOrder) (int64, error) {
	return c.operator.ResetVersions(ctx, order)
}
