package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

var errDeclined = errors.New("card declined")

// perform charges and then fails, or not.
func (b *leasedBed) perform(id string, failure error) (store.Answer, dedup.Class, error) {
	return b.Perform(b.t.Context(), dedup.Key{Scope: dedup.Global, ID: id}, func(context.Context) (store.Answer, error) {
		b.charges.Add(1)
		return created, failure
	})
}

// finding is a recovery path whose reconciler says this.
func finding(found consumer.Finding, err error) consumer.Recovery {
	return consumer.Reconcile(consumer.ReconcilerFunc(func(context.Context, consumer.Pending) (consumer.Finding, error) {
		return found, err
	}))
}

// Each case asks for one intent until nothing changes any more.
func TestPerform_SaysWhatIsKnown(t *testing.T) {
	t.Parallel()
	const died = "its owner died"
	for name, c := range map[string]struct {
		by       consumer.Recovery // defaults to Manual
		prepare  func(b *leasedBed)
		before   string
		failures []error
		want     []dedup.Class
		charges  int
	}{
		"took effect":                    {failures: []error{nil, nil}, want: []dedup.Class{"", ""}, charges: 1},
		"refused for good":               {failures: []error{dedup.Permanent(errDeclined), nil}, want: []dedup.Class{dedup.ClassPermanent, dedup.ClassPermanent}, charges: 1},
		"failed before it did anything":  {failures: []error{dedup.NoEffect(errDown), nil}, want: []dedup.Class{dedup.ClassTransient, ""}, charges: 2},
		"failed, and may have an effect": {failures: []error{errDown, nil, nil}, want: []dedup.Class{dedup.ClassTransient, dedup.ClassIndeterminate, dedup.ClassIndeterminate}, charges: 1},
		"failed, and may be repeated":    {by: consumer.SafeToRepeat(time.Hour), failures: []error{errDown, nil}, want: []dedup.Class{dedup.ClassTransient, ""}, charges: 2},
		"interrupted":                    {failures: []error{context.Canceled, nil}, want: []dedup.Class{dedup.ClassCanceled, dedup.ClassIndeterminate}, charges: 1},
		"its own database failed":        {failures: []error{dedup.NoEffect(store.ErrUnavailable), nil}, want: []dedup.Class{dedup.ClassInfrastructure, ""}, charges: 2},
		"another consumer's outcome is not its own": {
			failures: []error{dedup.NoEffect(consumer.ErrFailedBefore), dedup.NoEffect(consumer.ErrUnresolved), dedup.NoEffect(consumer.ErrBusy), nil},
			want:     []dedup.Class{dedup.ClassTransient, dedup.ClassTransient, dedup.ClassTransient, ""}, charges: 4,
		},
		"manual: " + died:                  {before: died, failures: []error{nil, nil}, want: []dedup.Class{dedup.ClassIndeterminate, dedup.ClassIndeterminate}, charges: 1},
		"abandon: " + died:                 {by: consumer.Abandon(), before: died, failures: []error{nil, nil}, want: []dedup.Class{dedup.ClassIndeterminate, dedup.ClassIndeterminate}, charges: 1},
		"repeat: " + died:                  {by: consumer.SafeToRepeat(time.Hour), before: died, failures: []error{nil, nil}, want: []dedup.Class{"", ""}, charges: 2},
		"found: " + died:                   {by: finding(consumer.TookEffect(created, "found"), nil), before: died, failures: []error{nil, nil}, want: []dedup.Class{"", ""}, charges: 1},
		"found refused: " + died:           {by: finding(consumer.FailedPermanently(created, "declined"), nil), before: died, failures: []error{nil, nil}, want: []dedup.Class{dedup.ClassPermanent, dedup.ClassPermanent}, charges: 1},
		"found nothing: " + died:           {by: finding(consumer.NothingHappened("none"), nil), before: died, failures: []error{nil, nil}, want: []dedup.Class{"", ""}, charges: 2},
		"still unknown: " + died:           {by: finding(consumer.Finding{}, nil), before: died, failures: []error{nil, nil}, want: []dedup.Class{dedup.ClassIndeterminate, dedup.ClassIndeterminate}, charges: 1},
		"provider refuses to say: " + died: {by: finding(consumer.Finding{}, dedup.Permanent(errDown)), before: died, failures: []error{nil}, want: []dedup.Class{dedup.ClassIndeterminate}, charges: 1},
		"reconciler's database is away: " + died: {
			by: finding(consumer.Finding{}, store.ErrUnavailable), before: died, failures: []error{nil}, want: []dedup.Class{dedup.ClassInfrastructure}, charges: 1,
		},
		"store was away before": {
			prepare:  func(b *leasedBed) { b.store.fail("Take", store.ErrUnavailable) },
			failures: []error{nil}, want: []dedup.Class{dedup.ClassInfrastructure},
		},
		"another has taken over": {
			prepare:  func(b *leasedBed) { b.store.fail("SettleRecord", dedup.ErrLeaseLost) },
			failures: []error{nil}, want: []dedup.Class{dedup.ClassInfrastructure}, charges: 1,
		},
		"another has taken over what failed for good": {
			prepare:  func(b *leasedBed) { b.store.fail("SettleRecord", dedup.ErrLeaseLost) },
			failures: []error{dedup.Permanent(errDeclined)}, want: []dedup.Class{dedup.ClassInfrastructure}, charges: 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, func(config *consumer.LeasedConfig) {
				config.StoreRetries = -1
				if c.by != (consumer.Recovery{}) {
					config.Recovery = c.by
				}
			})
			if c.before == died {
				b.die("1")
			}
			if c.prepare != nil {
				c.prepare(b)
			}
			for i, failure := range c.failures {
				answer, class, err := b.perform("1", failure)
				require.Equal(t, c.want[i], class, "call %d: %v", i+1, err)
				require.Equal(t, class == "", err == nil)
				if class == "" || class == dedup.ClassPermanent {
					require.Equal(t, created, answer)
				}
			}
			b.charged(c.charges)
		})
	}
}

func TestPerform_TellsWhenToComeBack(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.NewKeys = 1 })
	key := dedup.Key{Scope: "ada", ID: "1"}
	none := func(context.Context) (store.Answer, error) { return store.Answer{}, nil }
	_, class, err := b.Perform(t.Context(), key, func(context.Context) (store.Answer, error) {
		_, class, err := b.Perform(t.Context(), key, none)
		require.Equal(t, dedup.ClassInfrastructure, class)
		require.ErrorIs(t, err, consumer.ErrBusy)
		require.InDelta(t, 30, dedup.DelayOf(err).Seconds(), 10)
		return store.Answer{}, nil
	})
	require.NoError(t, err)
	require.Empty(t, class)
	_, class, err = b.Perform(t.Context(), dedup.Key{Scope: "ada", ID: "2"}, none)
	require.Equal(t, dedup.ClassInfrastructure, class, "the scope is flooded")
	require.Equal(t, time.Minute, dedup.DelayOf(err))
}

func TestPerform_RefusesKeysThatAreNotItsOwn(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) { config.OwnerBound = true })
	_, err := b.ask("ada", "1", nil)
	require.NoError(t, err)
	for want, key := range map[dedup.Class]dedup.Key{dedup.ClassKeyReused: {Scope: "bob", ID: "1"}, dedup.ClassInvalidKey: {Scope: "ada"}} {
		_, class, err := b.Perform(t.Context(), key, nil)
		require.Error(t, err)
		require.Equal(t, want, class)
	}
}

func TestPerform_WhoComesLateIsInterrupted(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, nil)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, class, err := b.Perform(ctx, dedup.Key{Scope: dedup.Global, ID: "1"}, nil)
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, dedup.ClassCanceled, class)
}

// Whoever was told how an intent ended has acted on it.
func TestPerform_NoPolicyRunsAgainWhatHasEnded(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, func(config *consumer.LeasedConfig) {
		config.Expired, config.AfterFailure = dedup.NewGeneration, consumer.RetryFailure
	})
	for id, failure := range map[string]error{"paid": nil, "declined": dedup.Permanent(errDeclined)} {
		_, want, _ := b.perform(id, failure)
		for range 2 {
			_, class, _ := b.perform(id, nil)
			require.Equal(t, want, class)
			b.store.Advance(2 * consumer.DefaultRetention)
		}
	}
	b.charged(2)
}

func TestPerform_ObserveRunsEachTime(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, observing)
	for _, failure := range []error{nil, nil, dedup.Permanent(errDeclined), errDown} {
		_, class, err := b.perform("1", failure)
		require.ErrorIs(t, err, failure)
		if failure == nil {
			require.Empty(t, class)
		} else {
			require.Equal(t, dedup.ClassOf(failure), class)
		}
	}
	b.charged(4)
}
