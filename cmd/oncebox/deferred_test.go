package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

var (
	heldLane    = brokenshop.Lane{Consumer: "billing", Key: "held"}
	failingLane = brokenshop.Lane{Consumer: "billing", Key: "failing"}
)

func (b *bed) hold(lane brokenshop.Lane, behind int) string {
	b.t.Helper()
	letter, err := lane.Hold(b.t.Context(), b.Store, behind)
	require.NoError(b.t, err)
	return letter.String()
}

func (b *bed) changeDeferred(statement string) {
	b.t.Helper()
	_, err := b.db.Pool.Exec(b.t.Context(), strings.ReplaceAll(statement, "oncebox.", b.db.Schema+"."))
	require.NoError(b.t, err)
}

func (b *bed) tend() {
	b.t.Helper()
	_, err := b.TendDeferred(b.t.Context(), heldLane.Retrier(), 0, 10)
	require.NoError(b.t, err)
}

// followStuck runs the command that `oncebox stuck` names for something, and returns its output.
func (b *bed) followStuck(what string) string {
	b.t.Helper()
	listed, _ := b.do(cli.StatusFound, "stuck", "--json")
	var views []struct{ What, Next string }
	require.NoError(b.t, json.Unmarshal([]byte(listed), &views))
	for _, one := range views {
		if strings.Contains(one.What, what) {
			_, out, errOut := execute(b.t, "", strings.Fields(one.Next)[1:]...)
			return out + errOut
		}
	}
	require.FailNow(b.t, "not listed: "+what, listed)
	return ""
}

func TestDeferred_AHeldKeyIsShownEverywhere(t *testing.T) {
	b := setup(t)
	letter, free := b.hold(heldLane, 2), b.bury("1")
	out := b.followStuck("keys held by a dead letter")
	require.Regexp(t, `BEHIND\n`+letter+` .* runs +2\n`, out)
	require.NotContains(t, out, free)
	out, _ = b.do(0, "dead", "list")
	require.Regexp(t, free+` .* runs +-\n`, out)
	out, _ = b.do(0, "dead", "show", letter)
	require.Regexp(t, `holds its key +with 2 messages behind`, out)
	require.Contains(t, out, "no relay is needed")
	out, _ = b.do(0, "dead", "show", free)
	require.NotRegexp(t, "holds its key|no relay is needed", out)
	out, _ = b.do(0, "dead", "causes", "--holding")
	require.Regexp(t, `oncebox dead redrive .* --holding`, out)

	out, _ = b.do(0, "story", heldLane.Message(0).ClaimID.String())
	require.Contains(t, out, "Holds its key at billing, with 2 messages behind")
	out, _ = b.do(0, "story", heldLane.Message(2).ClaimID.String())
	require.Contains(t, out, "Deferred by billing, behind 2 messages: its key is held by dead letter "+letter)
	out, _ = b.do(0, "top", "--once", "--every", "100ms")
	require.Regexp(t, `DEFERRED BY +MESSAGES +KEYS +HELD +BEHIND .*\n! +billing +3 +1 +1 +2 `, out)
	require.Contains(t, out, "! billing: 1 key held by a dead letter, with 2 messages behind: oncebox dead list --holding")
}

func TestDeferred_IsStuckOnlyIfNobodyRetriesOrItLasts(t *testing.T) {
	b := setup(t)
	require.NoError(t, failingLane.Defer(t.Context(), b.Store, 1, 10*time.Minute))
	b.do(0, "stuck")
	first := failingLane.Message(0).ClaimID.String()
	out, _ := b.do(0, "story", first)
	require.Regexp(t, `Deferred by billing: its retry is due in \S+, with 1 message behind`, out)
	out, _ = b.do(0, "story", failingLane.Message(1).ClaimID.String())
	require.Contains(t, out, "behind 1 message of its key; the first has claim "+first)

	b.changeDeferred(`UPDATE oncebox.inbox_deferred SET due = due - interval '16 minutes'`)
	require.Contains(t, b.followStuck("no process has retried them"), "deferred-unretried")
	b.tend()
	b.do(0, "stuck")
	b.changeDeferred(`UPDATE oncebox.inbox_deferred SET due = due - interval '10 minutes'`)
	require.Contains(t, b.followStuck("are behind by 16m"), "its retry has been due for 16m")
	_, _, err := b.TakeDeferred(t.Context(), failingLane.Retrier(), 1, time.Hour)
	require.NoError(t, err)
	b.changeDeferred(`UPDATE oncebox.inbox_deferred SET at = at - interval '2 hours'`)
	require.Contains(t, b.followStuck("has been deferred for 2h"), "it is being retried")
}

func TestDeferred_ARedriveThroughTheTableNeedsNoRelay(t *testing.T) {
	b := setup(t)
	letter, free := b.hold(heldLane, 2), b.bury("1")
	for _, published := range [][]string{{"--consumer", "billing"}, {letter, "--to", "elsewhere"}} {
		_, errOut := b.do(cli.StatusFailed, append([]string{"dead", "redrive", "--why", "fixed"}, published...)...)
		require.Contains(t, errOut, "no relay is alive")
	}
	out, _ := b.do(0, "dead", "redrive", "--consumer", "billing", "--dry-run")
	require.Contains(t, out, "2 would be redriven; 1 through the database")
	out, _ = b.do(0, "dead", "redrive", "--holding", "--why", "fixed")
	require.Equal(t, "1 redriven; 1 through the database to their own consumer only, without a relay\n", out)
	out, _ = b.do(0, "story", heldLane.Message(0).ClaimID.String())
	require.Contains(t, out, "Redriven to billing: its retry has been due")

	b.tend()
	b.changeDeferred(`UPDATE oncebox.dead_letter SET class = 'exhausted', reason = 'permission denied (SQLSTATE 42501)' WHERE id = '` + free + `'`)
	out, _ = b.do(0, "resend", "--why", "granted")
	require.Contains(t, out, "1 sent again; 1 through the database")
	state, err := b.State(t.Context())
	require.NoError(t, err)
	require.Zero(t, state.Oldest())
	b.do(0, "stuck")
}

func TestErasure_ListsDeferredMessagesAndTheirKeysGoOn(t *testing.T) {
	b := setup(t)
	b.hold(brokenshop.Lane{Consumer: "billing", Key: erasedCustomer}, 0)
	first := failingLane.Message(0)
	first.Payload = []byte(erasedCustomer)
	_, err := b.Defer(t.Context(), first, time.Hour)
	require.NoError(t, err)
	require.NoError(t, failingLane.Defer(t.Context(), b.Store, 1, 0))

	require.Equal(t, []string{"dead letter: undelivered", "deferred message: undelivered"}, b.erase())
	require.Empty(t, b.erase("--drop"))
	require.Empty(t, b.columnsWith(erasedCustomer))

	retrying, err := consumer.New(b.Store, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
	require.NoError(t, err)
	sub, err := retrying.Defer(gochannel.NewGoChannel(gochannel.Config{}, watermill.NopLogger{}), consumer.DeferConfig{
		PollEvery: 20 * time.Millisecond, OrderingKey: func(*message.Message) string { return "" },
	})
	require.NoError(t, err)
	messages, err := sub.Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	var next *message.Message
	select {
	case next = <-messages:
		next.Nack()
	case <-time.After(patience):
	}
	require.NoError(t, sub.Close())
	require.NotNil(t, next, "the message behind the erased one is retried")
	require.Equal(t, failingLane.Message(1).MessageID, next.UUID)
}
