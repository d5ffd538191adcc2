package provider_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

func TestMark_SaysWhatTheSDKHides(t *testing.T) {
	t.Parallel()
	hidden := errors.New("the payment failed")
	for name, one := range map[string]struct {
		fault fakeprovider.Fault
		class dedup.Class
		clean bool
		delay time.Duration
	}{
		"Declined":     {fakeprovider.Decline, dedup.ClassPermanent, false, 0},
		"Throttled":    {fakeprovider.Throttle, dedup.ClassTransient, true, 7 * time.Second},
		"Unauthorized": {fakeprovider.Unauthorized, dedup.ClassTransient, true, 0},
		"AnswerLost":   {fakeprovider.LoseAnswer, dedup.ClassTransient, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t, provider.StripeV1(), provider.TransportConfig{})
			b.fake.Plan("order-1", one.fault)
			ctx := b.run(t)
			_, _, _ = b.pay(ctx, charge)
			marked := provider.Mark(ctx, hidden)
			require.ErrorIs(t, marked, hidden)
			require.Equal(t, one.class, dedup.ClassOf(marked))
			require.Equal(t, one.clean, dedup.HadNoEffect(marked))
			require.Equal(t, one.delay, dedup.DelayOf(marked))
			require.NoError(t, provider.Mark(ctx, nil))
		})
	}
	require.Equal(t, hidden, provider.Mark(t.Context(), hidden))
}

func TestMark_ACallInFlightComesBackLater(t *testing.T) {
	t.Parallel()
	ctx := provider.WithIntent(t.Context(), intent(newLedger()))
	end(ctx, t, "pay", provider.InFlight)
	require.Equal(t, 30*time.Second, dedup.DelayOf(provider.Mark(ctx, errors.New("conflict"))))
}

func TestMark_IsNotPermanentWhileAnotherCallIsUnsettled(t *testing.T) {
	t.Parallel()
	ctx := provider.WithIntent(t.Context(), intent(newLedger()))
	end(ctx, t, "reserve", provider.Unknown)
	end(ctx, t, "pay", provider.Failed)
	require.True(t, provider.Unsettled(ctx))
	require.Equal(t, dedup.ClassTransient, dedup.ClassOf(provider.Mark(ctx, errors.New("declined"))))
	end(ctx, t, "reserve", provider.Replayed)
	end(ctx, t, "pay", provider.Failed)
	require.False(t, provider.Unsettled(ctx))
	require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(provider.Mark(ctx, errors.New("declined"))))
}

func TestMark_BringsBackWhyNoCallWasMade(t *testing.T) {
	t.Parallel()
	kept := newLedger()
	kept.failure = provider.ErrWindowOver
	ctx := provider.WithIntent(t.Context(), intent(kept))
	_, err := provider.Begin(ctx, provider.Square(), amount(1))
	require.ErrorIs(t, err, provider.ErrWindowOver)
	dropped := errors.New("network error")
	require.ErrorIs(t, provider.Mark(ctx, dropped), provider.ErrWindowOver)
	require.ErrorIs(t, provider.Mark(ctx, dropped), dropped)
	require.Equal(t, err, provider.Mark(ctx, err), "it is there already")
}

func TestMark_ACallThatTheLedgerDidNotLetBeMadeDidNothing(t *testing.T) {
	t.Parallel()
	away := errors.New("store is away")
	for refusal, clean := range map[error]bool{away: true, provider.ErrWindowOver: false, provider.ErrParametersDiffer: false} {
		for _, fresh := range []bool{true, false} {
			kept := newLedger()
			kept.failure = refusal
			of := intent(kept)
			of.Fresh = fresh
			ctx := provider.WithIntent(t.Context(), of)
			_, err := provider.Begin(ctx, provider.Square(), amount(1))
			marked := provider.Mark(ctx, err)
			require.ErrorIs(t, marked, refusal)
			require.Equal(t, clean && fresh, dedup.HadNoEffect(marked), "%v", refusal)
		}
	}
}

func end(ctx context.Context, t *testing.T, operation string, outcome provider.Outcome) {
	t.Helper()
	config := amount(1)
	config.Operation = operation
	profile := provider.Square()
	profile.Window, profile.Margin = time.Hour, time.Minute
	attempt, err := provider.Begin(ctx, profile, config)
	require.NoError(t, err)
	require.NoError(t, attempt.End(ctx, outcome))
}

func TestMark_NothingHappenedOnlyIfNoOtherTryMayHave(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		fresh  bool
		before []provider.Outcome // of the same call
		beside provider.Outcome   // of another
		want   bool
	}{
		"FirstTry":              {true, nil, provider.Rejected, true},
		"AfterAnEarlierRun":     {false, nil, provider.Rejected, false},
		"AfterALostAnswer":      {true, []provider.Outcome{provider.Unknown}, provider.Rejected, false},
		"AfterAnotherRefusal":   {true, []provider.Outcome{provider.Rejected}, provider.Rejected, true},
		"AfterADecline":         {true, []provider.Outcome{provider.Unknown, provider.Failed}, provider.Rejected, true},
		"BesideWhatTookEffect":  {true, nil, provider.Completed, false},
		"BesideWhatIsUnsettled": {true, nil, provider.InFlight, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			of := intent(newLedger())
			of.Fresh = one.fresh
			ctx := provider.WithIntent(t.Context(), of)
			end(ctx, t, "reserve", one.beside)
			for _, outcome := range one.before {
				end(ctx, t, "pay", outcome)
			}
			end(ctx, t, "pay", provider.Rejected)
			require.Equal(t, one.want, dedup.HadNoEffect(provider.Mark(ctx, errors.New("refused"))))
		})
	}
}

func TestUnsettled_UntilAnAnswerTellsTheFateOfAllTries(t *testing.T) {
	t.Parallel()
	type history = []provider.Outcome
	for want, histories := range map[bool][]history{
		false: {
			{}, {provider.Rejected}, {provider.Unknown, provider.Completed}, {provider.Unknown, provider.Replayed},
			{provider.InFlight, provider.Failed}, {provider.Completed, provider.Unknown}, {provider.Completed, provider.Mismatch},
		},
		true: {
			{provider.Unknown}, {provider.InFlight}, {provider.Mismatch}, {"made up"}, {provider.Unknown, provider.Rejected},
			{provider.Failed, provider.Unknown}, {provider.Rejected, provider.Unknown},
		},
	} {
		for _, outcomes := range histories {
			ctx := provider.WithIntent(t.Context(), intent(newLedger()))
			for _, outcome := range outcomes {
				end(ctx, t, "pay", outcome)
			}
			require.Equal(t, want, provider.Unsettled(ctx), "%v", outcomes)
		}
	}
	require.False(t, provider.Unsettled(t.Context()))
}

func TestCalled_TellsTheCallsOfThisRun(t *testing.T) {
	t.Parallel()
	ctx := provider.WithIntent(t.Context(), intent(newLedger()))
	end(provider.WithStep(ctx, "first"), t, "pay", provider.Completed)
	require.True(t, provider.Called(ctx, "square", "first", "pay"))
	require.False(t, provider.Called(ctx, "square", "second", "pay"))
	require.False(t, provider.Called(provider.WithIntent(ctx, intent(newLedger())), "square", "first", "pay"))
	require.False(t, provider.Called(t.Context(), "square", "first", "pay"))
}

func TestUnsettled_WhileACallHasNotEnded(t *testing.T) {
	t.Parallel()
	ctx := provider.WithIntent(t.Context(), intent(newLedger()))
	attempt, err := provider.Begin(ctx, provider.BankTransfer(), amount(1))
	require.NoError(t, err)
	require.True(t, provider.Unsettled(ctx))
	require.NoError(t, attempt.End(ctx, provider.Completed))
	require.False(t, provider.Unsettled(ctx))
}

// The SDK may have called through a client that has no transport of ours.
func TestMark_SaysNothingOfARunWithoutAKnownCall(t *testing.T) {
	t.Parallel()
	failure := errors.New("the payment failed")
	require.Equal(t, failure, provider.Mark(provider.WithIntent(t.Context(), intent(newLedger())), failure))
}
