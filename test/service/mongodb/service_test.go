package mongodb_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

const customer = "customer-4711"

// trade leaves two orders with one ID done, one dead and one deferred. It returns the entries of the books.
func (s *shop) trade() []string {
	first, second := Order{"o1", 100, "acme", customer}, Order{"o1", 200, "zenith", customer}
	s.place(first, second)
	s.open()
	entries := []string{"acme o1 billed", "acme o1 paid", "acme o1 shipped", "zenith o1 billed", "zenith o1 paid", "zenith o1 shipped"}
	s.await(nil, entries...)
	s.place(first, second, Order{"o2", -1, "acme", customer}, Order{"o3", 0, "zenith", customer})
	require.Eventually(s.t, func() bool { return s.duplicates.Load() >= 4 }, patience, glance)
	entries = append(entries, "acme o2 paid", "zenith o3 paid")
	s.await(map[string]int64{"dead_letters": 1, "deferred": 1, "delayed": 2, "outbox": 0}, entries...)
	require.EqualValues(s.t, 4, s.charges.Load())
	return entries
}

func TestService_OnAClusterKeepsTenantsApartAndErasesAPerson(t *testing.T) {
	t.Parallel()
	url := freshIn(t, "ONCEBOX_MONGODB_SHARDED_URL")
	st, command := connect(t, url, mongodb.Config{}), operatorOf(t, url)
	var shards []string
	require.NoError(t, st.Database().Client().Database("config").Collection("shards").Distinct(t.Context(), "_id", bson.M{}).Decode(&shards))
	require.NoError(t, st.Shard(t.Context(), mongodb.Placement{
		Ranges: map[string]string{"": shards[0], "m": shards[1]}, Collections: map[string]string{"books": "tenant"},
	}))
	require.NotContains(t, command.run(0, "doctor"), "tenant-apart")
	require.NoError(t, st.Database().CreateCollection(t.Context(), "forgotten"))
	require.Regexp(t, `tenant-apart(?s:.*)forgotten`, command.run(0, "doctor"))

	s := newShop(t, st)
	entries := s.trade()
	require.ElementsMatch(t, []string{"dead_letters", "deferred", "delayed", "sagas"}, holding(t, s.db, customer))
	command.run(3, "erase", customer, "--why", "asked")
	require.ElementsMatch(t, []string{"dead_letters", "deferred", "delayed"}, holding(t, s.db, customer))
	command.run(0, "erase", customer, "--why", "asked", "--drop")
	require.Empty(t, holding(t, s.db, customer))

	s.place(Order{"o1", 100, "acme", "erased"})
	require.Eventually(t, func() bool { return s.duplicates.Load() >= 6 }, patience, glance)
	s.await(map[string]int64{"dead_letters": 0, "delayed": 0}, entries...)
}

func TestService_WithEncryptionAndOnlyTheRoleReadWriteIsOperated(t *testing.T) {
	t.Parallel()
	servers, as := locked(t)
	keys, err := sealed.New()
	require.NoError(t, err)
	keyset, err := keys.Reveal()
	require.NoError(t, err)
	url := as("readWrite")
	st, command := connect(t, url, mongodb.Config{Encryption: keys}), operatorOf(t, url, sealed.DefaultVariable+"="+keyset)

	require.ErrorContains(t, newShop(t, st).Run(t.Context()), "run `oncebox migrate up`")
	require.Contains(t, command.run(3, "doctor"), "store-refused")
	command.run(3, "migrate", "status")
	command.run(0, "migrate", "up")
	command.run(0, "migrate", "status")
	require.Contains(t, command.run(0, "doctor"), "servers-unexamined")
	require.ErrorIs(t, connect(t, as("userAdmin"), mongodb.Config{}).Check(t.Context(), store.UseService), store.ErrNoRights)
	alone, err := servers.AddStandalone(t.Context())
	require.NoError(t, err)
	require.Contains(t, operatorOf(t, "mongodb://"+alone.Address+"/shop").run(1, "migrate", "up"), "is a standalone server")

	s := newShop(t, st)
	entries := s.trade()
	require.Empty(t, holding(t, s.db, customer))
	letters, err := st.Letters(t.Context(), "billing", 1)
	require.NoError(t, err)
	letter := dedup.ClaimID(letters[0].ID).String()
	require.Contains(t, command.run(3, "stuck"), "billing")
	require.Contains(t, command.run(0, "dead", "show", letter, "--payload"), customer)
	require.Equal(t, "none\n", command.run(0, "saga", "list"))
	require.Contains(t, command.run(0, "top", "--once"), "paying")
	require.Regexp(t, `paying +running`, command.run(0, "consumers"))
	rotated, err := keys.Rotate()
	for range 2 {
		require.NoError(t, err)
		keyset, err = rotated.Reveal()
		require.NoError(t, err)
		rotated, err = rotated.Rotate()
	}
	require.Contains(t, operatorOf(t, url, sealed.DefaultVariable+"="+keyset).run(1, "keyset", "rotate", "--keep", "0"), "delayed messages")
	require.Contains(t, pageOf(t, st, "/"), "billing")

	s.lenient.Store(true)
	command.run(0, "dead", "redrive", letter, "--why", "refunds are allowed")
	s.await(map[string]int64{"dead_letters": 0}, append(entries, "acme o2 billed", "acme o2 shipped")...)
	require.EqualValues(t, 4, s.charges.Load())
	require.Contains(t, command.run(0, "trail"), "refunds are allowed")

	// Another process ends the transaction of one that has gone silent, before the server would.
	id, err := dedup.NewClaimID("other", dedup.Key{Scope: "acme", ID: "1"})
	require.NoError(t, err)
	claim := store.Claim{ID: id, Scope: "acme", Consumer: store.Consumer{Name: "other", Retention: time.Hour}, Wait: 45 * time.Second}
	dying := connect(t, url, mongodb.Config{})
	_, _, err = dying.Begin(t.Context(), claim)
	require.NoError(t, err)
	ended, end := context.WithCancel(t.Context())
	end()
	_ = dying.Database().Client().Disconnect(ended)
	unit, held, err := st.Begin(t.Context(), claim)
	require.NoError(t, err)
	require.Nil(t, held)
	require.NoError(t, unit.Rollback(t.Context()))
}

func pageOf(t *testing.T, st *mongodb.Store, path string) string {
	handler, err := console.New(st, console.Config{})
	require.NoError(t, err)
	answer := httptest.NewRecorder()
	handler.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
	require.Equal(t, http.StatusOK, answer.Code, answer.Body.String())
	return answer.Body.String()
}

func TestConsumertest_RunsAServiceOnMongoDB(t *testing.T) {
	t.Parallel()
	st := connect(t, freshIn(t, "ONCEBOX_MONGODB_URL"), mongodb.Config{})
	require.NoError(t, st.Prepare(t.Context()))
	consumertest.Survives(t, func(t *testing.T) consumertest.Case {
		s, tenant := newShop(t, st), "acme"
		_, err := s.db.Collection("books").DeleteMany(t.Context(), bson.M{})
		require.NoError(t, err)
		return consumertest.Case{
			Harness: consumertest.Service(t, s.Service, "billing", nil),
			Message: consumertest.Value(t, s.Service, Order{"o1", 100, tenant, ""}),
			Changed: consumertest.Value(t, s.Service, Order{"o1", 999, tenant, ""}),
			Poison:  consumertest.Value(t, s.Service, Order{"o2", -1, tenant, ""}),
			Effects: func() any {
				entries, err := s.entries(t.Context())
				require.NoError(t, err)
				return entries
			},
		}
	})
}

func TestSaga_BeyondTheStoresLimitsIsRefused(t *testing.T) {
	t.Parallel()
	st := connect(t, freshIn(t, "ONCEBOX_MONGODB_URL"), mongodb.Config{})
	slow := saga.Step[Order]{Name: "slow", Do: saga.Local(func(context.Context, *Order) error { return nil }), Timeout: time.Minute}
	_, err := saga.New(st, saga.Definition[Order]{Name: "large", MaxDataBytes: 11 << 20, Steps: []saga.Step[Order]{slow}})
	require.ErrorContains(t, err, "MaxDataBytes: 11534336 is more than 10485760")
	require.ErrorContains(t, err, "Timeout: 1m0s is longer than 45s")
}

func TestSaga_AStepThatNeverGetsItsDocumentHasFailed(t *testing.T) {
	t.Parallel()
	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	st := connect(t, freshIn(t, "ONCEBOX_MONGODB_URL"), mongodb.Config{})
	require.NoError(t, st.Prepare(ctx))
	stock := st.Database().Collection("stock")
	reserve := func(ctx context.Context, _ *Order) error {
		_, err := stock.UpdateByID(ctx, "chair", bson.M{"$inc": bson.M{"left": -1}})
		return err
	}
	_, err := stock.InsertOne(ctx, bson.M{"_id": "chair"})
	require.NoError(t, err)
	rival, err := st.Database().Client().StartSession()
	require.NoError(t, err)
	defer rival.EndSession(t.Context()) // it aborts its transaction
	require.NoError(t, rival.StartTransaction())
	require.NoError(t, reserve(mongo.NewSessionContext(ctx, rival), nil))

	step := saga.Step[Order]{Name: "reserve", Do: saga.Local(reserve), Timeout: time.Second, Retry: saga.Retry{MaxAttempts: 1}}
	checkout, err := saga.New(st, saga.Definition[Order]{Name: "checkout", Steps: []saga.Step[Order]{step}})
	require.NoError(t, err)
	runner, err := saga.NewRunner(st, saga.RunnerConfig{}, checkout)
	require.NoError(t, err)
	stopped := make(chan error, 1)
	go func() { stopped <- runner.Run(ctx) }()
	defer func() { stop(); require.NoError(t, <-stopped) }()
	key := dedup.Key{Scope: "acme", ID: "o1"}
	_, err = checkout.Start(ctx, key, Order{})
	require.NoError(t, err)
	ended, err := checkout.Wait(ctx, key)
	require.NoError(t, err)
	require.Equal(t, store.SagaRolledBack, ended.Status, "it has waited until the server ended its rival")
}
