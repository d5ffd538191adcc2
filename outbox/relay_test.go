package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func TestRelay_PublishesWhatIsCommittedAndNothingElse(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.append(text("a", "1"), text("", "2"))
	errRollback := errors.New("no")
	err := pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
		require.NoError(t, outbox.Append(t.Context(), b.st.Tx(tx), text("a", "rolled back")))
		return errRollback
	})
	require.ErrorIs(t, err, errRollback)
	b.run(nil)
	b.published("1", "2")
	b.append(text("a", "3"))
	b.published("1", "2", "3")
	require.Equal(t, []string{"1", "3"}, b.sink.payloadsOf("a"))
}

func TestRelay_FourShareTheBucketsAndHandThemOver(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var stops []func()
	for range 4 {
		stops = append(stops, b.run(nil))
	}
	b.eventually(func() bool { return b.owners() == "4 4 4 4" }, b.owners)
	stops[0]()
	b.eventually(func() bool { return b.owners() == "6 5 5" || b.owners() == "5 5 6" || b.owners() == "5 6 5" }, b.owners)
	for i := range 50 {
		b.append(text(fmt.Sprint("key-", i), fmt.Sprint(i)))
	}
	b.eventually(func() bool { return len(b.sink.messages()) == 50 }, func() string { return fmt.Sprint(len(b.sink.messages())) })
}

// owners are how many buckets each relay holds.
func (b *bed) owners() string {
	counts := b.db.Counts(b.t, `SELECT coalesce(owner::text, 'nobody'), count(*)::int FROM %s GROUP BY 1 ORDER BY 1`, "outbox_bucket")
	var all []string
	for _, n := range counts {
		all = append(all, fmt.Sprint(n))
	}
	text := ""
	for i, one := range all {
		if i > 0 {
			text += " "
		}
		text += one
	}
	return text
}

func TestRelay_AFailedMessageHoldsItsKeyUpAndNoOther(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(one store.Outgoing) error {
		if string(one.Payload) == "bad" {
			return errors.New("the broker does not like it")
		}
		return nil
	})
	b.append(text("a", "bad"), text("a", "after bad"), text("b", "other"))
	b.run(nil)
	b.published("other")
	b.append(text("a", "later"))
	b.eventually(func() bool { return b.parked()["waiting"] == 3 }, func() string { return fmt.Sprint(b.parked()) })
	require.Empty(t, b.sink.payloadsOf("a"))

	b.sink.failWith(nil)
	b.published("other", "bad", "after bad", "later")
	require.Equal(t, []string{"bad", "after bad", "later"}, b.sink.payloadsOf("a"))
	b.eventually(func() bool { return len(b.parked()) == 0 }, func() string { return fmt.Sprint(b.parked()) })
	b.append(text("a", "last"))
	b.published("other", "bad", "after bad", "later", "last")
}

// One at a time it would never catch up with what comes meanwhile.
func TestRelay_AHotKeyThatWasHeldUpLeavesInPages(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.sink.failWith(func(one store.Outgoing) error {
		if one.Key == "hot" {
			return errors.New("the broker does not like it")
		}
		return nil
	})
	messages, payloads := []outbox.Message{text("cold", "other")}, []string{}
	for i := range 1000 {
		messages, payloads = append(messages, text("hot", fmt.Sprint(i))), append(payloads, fmt.Sprint(i))
	}
	b.append(messages...)
	var pages atomic.Int32
	b.run(func(config *outbox.RelayConfig) {
		config.MaxAttempts, config.PageMessages = 1000, 500
		config.OnEvent = func(_ context.Context, event outbox.Event) {
			if event.Kind == outbox.EventPublished {
				pages.Add(1)
			}
		}
	})
	parked := func() string { return fmt.Sprint(b.parked()) }
	b.eventually(func() bool { return b.parked()["waiting"] == len(payloads) }, parked)

	b.sink.failWith(nil)
	b.eventually(func() bool { return len(b.parked()) == 0 }, parked)
	require.Equal(t, payloads, b.sink.payloadsOf("hot"))
	require.Less(t, pages.Load(), int32(20))
}

// parked counts parked messages: waiting, dead and released.
func (b *bed) parked() map[string]int {
	return b.db.Counts(b.t, `SELECT CASE WHEN released THEN 'released' WHEN dead_at IS NULL THEN 'waiting' ELSE 'dead' END, count(*)::int FROM %s GROUP BY 1`, "outbox_parked")
}

func TestRelay_DeadMessages(t *testing.T) {
	t.Parallel()
	refuse := func(one store.Outgoing) error {
		if string(one.Payload) == "bad" {
			return errors.New("no")
		}
		return nil
	}
	for policy, after := range map[outbox.DeadPolicy][]string{
		outbox.HoldKey:     nil,
		outbox.ContinueKey: {"after bad", "later"},
	} {
		t.Run(string(policy), func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.sink.failWith(refuse)
			b.append(text("a", "bad"), text("a", "after bad"), text("b", "other"))
			b.run(func(c *outbox.RelayConfig) { c.MaxAttempts, c.OnDead = 3, policy })
			dead := map[outbox.DeadPolicy]string{outbox.HoldKey: "dead", outbox.ContinueKey: "released"}[policy]
			others := []string{"other"}
			b.eventually(func() bool { // it fails while others get through
				others = append(others, fmt.Sprint("other ", len(others)))
				b.append(text("b", others[len(others)-1]))
				return b.parked()[dead] == 1
			}, func() string { return fmt.Sprint(b.parked()) })
			b.append(text("a", "later"), text("b", "last"))
			b.published(append(after, append(others, "last")...)...)
			require.Equal(t, after, b.sink.payloadsOf("a"))
		})
	}
	t.Run("a permanent failure is not tried again", func(t *testing.T) {
		t.Parallel()
		b := setup(t)
		b.sink.failWith(func(store.Outgoing) error { return dedup.Permanent(errors.New("no")) })
		b.append(text("a", "bad"))
		b.run(nil)
		b.eventually(func() bool { return b.parked()["dead"] == 1 }, func() string { return fmt.Sprint(b.parked()) })
	})
}

func TestRelay_AnOutageBurnsNoAttempts(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var mostTries atomic.Int64
	tries := make(map[string]int64) // the sink calls one at a time
	b.sink.failWith(func(one store.Outgoing) error {
		tries[one.ID]++
		mostTries.Store(max(mostTries.Load(), tries[one.ID]))
		return fmt.Errorf("%w: gone", outbox.ErrOutage)
	})
	for i := range 40 {
		b.append(text(fmt.Sprint("key-", i%8), fmt.Sprint(i)))
	}
	b.run(func(c *outbox.RelayConfig) { c.MaxAttempts = 2 })
	// A failure that counted would park its message before the second try.
	b.eventually(func() bool { return mostTries.Load() >= 2 }, func() string { return fmt.Sprint(mostTries.Load(), " tries") })
	require.Empty(t, b.parked())
	b.sink.failWith(nil)
	b.eventually(func() bool { return len(b.sink.messages()) == 40 }, func() string { return fmt.Sprint(b.sink.payloads()) })
	require.Empty(t, b.parked())
}

func TestRelay_DelayedMessagesComeWhenTheyAreDue(t *testing.T) {
	t.Parallel()
	b := setup(t)
	late := text("a", "late")
	late.Delay = 3 * time.Second // longer than a relay takes to begin, on a machine that is busy
	b.append(late, text("a", "now"))
	b.run(nil)
	b.published("now")
	b.published("now", "late")
}

// Buckets with much are read beside each other, and those with little together.
func TestRelay_ABacklogIsPublishedOnceAndInOrder(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var messages []outbox.Message
	for i := range 3000 {
		messages = append(messages, text(fmt.Sprint("account-", i%17), fmt.Sprint(i)))
	}
	b.append(messages...)
	b.run(func(c *outbox.RelayConfig) { c.PageMessages = 150 })
	b.eventually(func() bool { return len(b.sink.messages()) >= len(messages) }, func() string { return fmt.Sprint(len(b.sink.messages())) })
	require.Len(t, b.sink.messages(), len(messages))
	for key := range 17 {
		var want []string
		for i := key; i < len(messages); i += 17 {
			want = append(want, fmt.Sprint(i))
		}
		require.Equal(t, want, b.sink.payloadsOf(fmt.Sprint("account-", key)))
	}
}
