package consumer_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// What a run says of itself is not said of the one that died before it.

func TestRepeatedRun_ItsFailureWithoutEffectDoesNotSpeakForTheFirst(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.SafeToRepeat(time.Hour)))
	b.die("1") // after its effect
	b.nacked("1", func(*message.Message) ([]*message.Message, error) { return nil, dedup.NoEffect(errDown) })
	b.store.Advance(2 * time.Hour)
	b.acked("1", b.charge)
	b.charged(1)
	b.dead(dedup.ClassIndeterminate)
}

// It is not parallel: its recoveries are suspects, of which a process runs one at a time.
func TestRepeatedRun_NoNewGenerationAfterItGaveUp(t *testing.T) {
	for name, failure := range map[string]error{"without effect": dedup.NoEffect(errDown), "for good": dedup.Permanent(errors.New("order was cancelled"))} {
		t.Run(name, func(t *testing.T) {
			b := setupLeased(t, func(config *consumer.LeasedConfig) {
				config.Recovery, config.AfterFailure, config.MaxAttempts = consumer.SafeToRepeat(time.Hour), consumer.RetryFailure, 2
			})
			b.die("1")
			b.acked("1", func(*message.Message) ([]*message.Message, error) { return nil, failure })
			b.dead(dedup.ClassIndeterminate)
			b.acked("1", b.charge)
			b.charged(1)
		})
	}
}

// call makes a call to a provider that comes to outcome.
func call(ctx context.Context, outcome provider.Outcome) error {
	profile := provider.Square()
	profile.Window, profile.Margin = time.Hour, time.Minute
	attempt, err := provider.Begin(ctx, profile, provider.AttemptConfig{
		Operation: "create payment", Parameters: map[string]dedup.Value{"amount": dedup.Int(1)},
	})
	if err != nil {
		return err
	}
	return attempt.End(ctx, outcome)
}

func TestRepeatedRun_SpeaksForTheFirstWhereItHasAskedAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second provider.Outcome
		want          dedup.Class
	}{
		"first charged, second did not ask":       {provider.Completed, "", dedup.ClassIndeterminate},
		"first charged, second was told so":       {provider.Completed, provider.Replayed, dedup.ClassPermanent},
		"first was refused, second did not ask":   {provider.Rejected, "", dedup.ClassPermanent},
		"nobody knows, second was declined":       {provider.Unknown, provider.Failed, dedup.ClassPermanent},
		"nobody knows, second was refused":        {provider.Unknown, provider.Rejected, dedup.ClassIndeterminate},
		"first died before it asked, second, too": {"", "", dedup.ClassIndeterminate},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setupLeased(t, recovering(consumer.SafeToRepeat(time.Hour)))
			run := func(outcome provider.Outcome, end func() error) message.HandlerFunc {
				return func(msg *message.Message) ([]*message.Message, error) {
					if outcome != "" {
						require.NoError(t, call(msg.Context(), outcome))
					}
					return nil, end()
				}
			}
			require.Panics(t, func() {
				_, _ = b.Middleware(run(c.first, func() error { panic("oops") }))(order("1"))
			})
			b.acked("1", run(c.second, func() error { return dedup.Permanent(errors.New("order was cancelled")) }))
			b.dead(c.want)
		})
	}
}

func TestRepeatedRun_ACallWhoseWindowIsOverNeedsAPerson(t *testing.T) {
	t.Parallel()
	b := setupLeased(t, recovering(consumer.SafeToRepeat(24*time.Hour)))
	pay := func() error {
		_, err := b.Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: "ada", ID: "1"}}, func(ctx context.Context) (store.Answer, error) {
			return store.Answer{}, errors.Join(call(ctx, provider.Unknown), errDown)
		})
		return err
	}
	require.NotErrorIs(t, pay(), consumer.ErrUnresolved)
	b.store.Advance(time.Hour)
	require.ErrorIs(t, pay(), consumer.ErrUnresolved)
	require.ErrorIs(t, pay(), consumer.ErrUnresolved)
}
