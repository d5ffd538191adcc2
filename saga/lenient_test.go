package saga_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// derived is what an instance gives to others: the provider keys of a leased step and of a command, and the ID of an event.
type derived struct{ ofStep, ofReceiver, event string }

// history is that of one database.
type history struct {
	// lenient names who has run under release a31056e4.
	lenient string
	// startsAsking and runsAsking are LastingKeys, in the process that starts the instance and in the one that runs it.
	startsAsking, runsAsking bool
}

// derive runs one instance in a database of its own, and returns the runner's log too.
func (h history) derive(t *testing.T) (got derived, logged lines) {
	t.Helper()
	b := newBed(t)
	for _, name := range []string{"checkout", "receiver"} {
		terms := `{}`
		if name == h.lenient {
			terms = servicestate.LenientTerms
		}
		require.NoError(t, b.store.SaveContract(t.Context(), store.Contract{Consumer: name, Revision: 1, Terms: []byte(terms)}))
	}
	services, d := b.services(), b.commandingSteps(time.Hour)
	d.Steps[0].Do = saga.Leased(b.payments(consumer.Manual()), func(ctx context.Context, _ *order) (err error) {
		got.ofStep, err = callStripe(ctx, "charges", provider.Completed)
		return err
	})
	d.Steps = append([]saga.Step[order]{{Name: "announce", NoCompensation: "it is news", Do: saga.Local(func(ctx context.Context, _ *order) error {
		return outbox.Append(ctx, b.store, outbox.Message{Topic: "news"})
	})}}, d.Steps...)
	d.LastingKeys = h.startsAsking
	_, err := b.saga(d).Start(t.Context(), key("1001"), order{})
	require.NoError(t, err)
	d.LastingKeys, logged = h.runsAsking, make(lines, 100)
	runner, err := saga.NewRunner(b.store, saga.RunnerConfig{Logger: slog.New(slog.NewTextHandler(logged, nil))}, b.saga(d))
	require.NoError(t, err)
	defer b.startRunner(runner)()
	receiver, err := consumer.NewLeased(b.store, consumer.LeasedConfig{
		Config: consumer.Config{Name: "receiver", Key: consumer.KeyFunc(saga.CommandKey)}, Recovery: consumer.Manual(),
	})
	require.NoError(t, err)
	_, err = receiver.Middleware(func(msg *message.Message) (_ []*message.Message, err error) {
		got.ofReceiver, err = callStripe(msg.Context(), "charges", provider.Completed)
		return nil, err
	})(services.late("reserve"))
	require.NoError(t, err)
	got.event = services.late("news").UUID
	return got, logged
}

// What the releases derive for that instance.
var (
	ofE0af4f26      = derived{"357440ee-a4f7-552b-8924-7d4ae1e29996", "6b28d4d1-2ae6-512e-a531-655ecedcd08d", "75bf95c3-2ab2-8faf-8fb4-804254ce1382"}
	eventOfA31056e4 = "5b251048-94fa-807e-8406-253cbccf908f"
)

func TestLenient_EqualKeysInTwoDatabasesKeepDistinctProviderKeys(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]history{
		"unchanged":             {lenient: "checkout"},
		"begun before it asked": {lenient: "checkout", runsAsking: true},
	} {
		one, logged := h.derive(t)
		other, _ := h.derive(t)
		require.True(t, one.ofStep != other.ofStep && one.ofReceiver != other.ofReceiver, name)
		require.Equal(t, eventOfA31056e4, one.event, name)
		if h.runsAsking {
			require.Empty(t, logged, name)
		} else {
			require.Len(t, logged, 1, name)
			require.Regexp(t, `level=WARN .*saga=checkout .*LastingKeys`, <-logged, name)
		}
	}
}

func TestLenient_AReceiverKeepsDistinctProviderKeysForASagaThatHasNotAsked(t *testing.T) {
	t.Parallel()
	one, _ := history{lenient: "receiver"}.derive(t)
	other, _ := history{lenient: "receiver"}.derive(t)
	require.NotEqual(t, one.ofReceiver, other.ofReceiver)
}

func TestLastingKeys_AreThoseOfTheReleaseThatBroughtThem(t *testing.T) {
	t.Parallel()
	for name, h := range map[string]history{
		"not lenient":                    {},
		"a lenient saga asks":            {lenient: "checkout", startsAsking: true},
		"a saga asks a lenient receiver": {lenient: "receiver", startsAsking: true},
	} {
		got, logged := h.derive(t)
		require.Equal(t, ofE0af4f26, got, name)
		require.Empty(t, logged, name)
	}
}
