package handlers_test

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

var errOwn = errors.New("an error of its own")

// plan is a leased consumer of one entity. The ID of a message is its version.
type plan struct {
	*consumer.Leased
	t     *testing.T
	store *postgres.Store
}

func newPlan(t *testing.T) plan {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	leased, err := consumer.NewLeased(st, consumer.LeasedConfig{Recovery: consumer.Manual(), Config: consumer.Config{
		Name: "plans", Key: consumer.MessageUUID(), NackDelay: -1, Logger: slog.New(slog.DiscardHandler),
		Version: func(msg *message.Message) (string, int64, error) {
			version, err := strconv.ParseInt(msg.UUID, 10, 64)
			return "plan", version, err
		},
	}})
	require.NoError(t, err)
	return plan{leased, t, st}
}

func (p plan) deliver(version string, end error) (ran bool) {
	_, err := p.Middleware(func(*message.Message) ([]*message.Message, error) {
		ran = true
		return nil, end
	})(message.NewMessage(version, nil))
	require.ErrorIs(p.t, err, end)
	return ran
}

// reconcile finds that everything has taken effect, and books it.
func (p plan) reconcile() (resolved int, err error) {
	background, err := consumer.NewReconciliation(p.Leased, consumer.ReconciliationConfig{
		Grace: time.Nanosecond,
		Ask: consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
			return consumer.TookEffect(store.Answer{}, "has looked"), consumer.Settle(ctx, func(context.Context) error { return nil })
		}),
	})
	require.NoError(p.t, err)
	return background.Once(p.t.Context())
}

func TestVersions_AReconciliationBooksOnlyTheLatest(t *testing.T) {
	p := newPlan(t)
	for _, version := range []string{"1", "2"} {
		require.True(t, p.deliver(version, errOwn))
		require.False(t, p.deliver(version, nil), "it is parked")
	}
	resolved, err := p.reconcile()
	require.Equal(t, 1, resolved)
	require.ErrorIs(t, err, store.ErrStale)
}

func TestVersions_AReconciliationResolvesACall(t *testing.T) {
	p := newPlan(t)
	p.deliver("1", errOwn)
	_, err := p.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: dedup.Global, ID: "call"}}, func(context.Context) (store.Answer, error) {
		return store.Answer{}, errOwn
	})
	require.ErrorIs(t, err, errOwn)
	resolved, err := p.reconcile()
	require.NoError(t, err)
	require.Equal(t, 1, resolved)
}

func TestVersions_AMessageThatAnOperatorHasCompletedAppliesItsVersion(t *testing.T) {
	p := newPlan(t)
	p.deliver("2", errOwn)
	open, err := p.store.Unresolved(t.Context(), "plans", 0, 0, 1)
	require.NoError(t, err)
	require.NoError(t, p.store.Resolve(t.Context(), store.Resolution{
		ClaimID: open[0].ClaimID, Seen: open[0].Record.LockVersion, Verb: store.ResolveCompleted, Retention: time.Hour, Who: "ada", Why: "has looked",
	}, nil))
	require.False(t, p.deliver("2", nil))
	require.False(t, p.deliver("1", nil), "it is stale")
}
