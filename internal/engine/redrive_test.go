package engine_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

func TestRedrive_OnlyTheCopyItselfIsLeftToItsAddressee(t *testing.T) {
	for name, c := range map[string]struct {
		headers.Copy
		ends fate
	}{
		"the copy":                     {headers.Copy{Consumer: "shipping", Topic: topic, ID: headers.Digest("a")}, skipped},
		"a copy without an ID":         {headers.Copy{Consumer: "shipping", Topic: topic}, skipped},
		"a copy for this consumer":     {headers.Copy{Consumer: "billing", Topic: topic, ID: headers.Digest("a")}, done},
		"a copy for all":               {headers.Copy{Topic: topic, ID: headers.Digest("a")}, done},
		"an event with its header":     {headers.Copy{Consumer: "shipping", Topic: topic, ID: headers.Digest("other")}, done},
		"an event that has its ID too": {headers.Copy{Consumer: "shipping", Topic: "other", ID: headers.Digest("a")}, done},
	} {
		t.Run(name, func(t *testing.T) {
			onEach(t, subscribed|shortcuts|loops, func(b *bed) {
				b.send(message{id: "before"}, message{id: "a", headers: map[string]string{headers.Redrive: c.String()}, ends: c.ends}, message{id: "after"})
				b.judge()
			})
		})
	}
}

func TestRedrive_ForASilentConsumerIsKeptByOneWithoutItsClaim(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.send(message{id: "done"})
		copyFor(2*time.Minute-instant, message{id: "a", ends: skipped})(b)
		b.send()
		copyFor(2*time.Minute, message{id: "done"})(b)
		b.send()
		copyFor(2*time.Minute, message{id: "b", ends: permanent})(b)
		b.config.NackDelay = -1
		for _, pause := range []time.Duration{30*time.Second - instant, instant} {
			_, outcome := b.process().pass(b.process().input(b.queue[0], nil))
			require.ErrorIs(b.t, outcome.Err(), engine.ErrBusy)
			time.Sleep(pause)
		}
		require.Equal(b.t, 1, b.deliver())
		b.judge()
	})
}

func TestRedrive_ForAConsumersFormerNameIsKeptAfterTheWait(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.report("former")
		first := time.Now()
		b.wait(time.Minute)
		b.send(message{id: "since"})
		sent := headers.Copy{Consumer: "former", Topic: topic, At: time.Now(), First: first}
		b.publish(message{id: "a", headers: map[string]string{headers.Redrive: sent.String()}, ends: permanent})
		_, outcome := b.process().pass(b.process().input(b.queue[len(b.queue)-1], nil))
		require.ErrorIs(b.t, outcome.Err(), engine.ErrBusy)
		time.Sleep(30 * time.Second)
		require.Equal(b.t, 1, b.deliver())
		b.judge()
	})
}

func TestRedrive_IsAsYoungAsItsOrderAndNoYounger(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		b.send(message{id: "a", fails: always})
		failed := time.Now()
		b.sweepAll()
		b.mend("a")
		b.redrive()
		b.queue[0].stamp = failed
		copied := *b.queue[0]
		b.send()
		b.judge()

		b.sweepAll()
		b.queue = append(b.queue, &copied)
		b.send()
		b.judgeEffects()
		require.Len(b.t, b.letters(), 1)
	})
}

func TestRedrive_CopyIsKnownByWhatItsSubscriberAndAnOuterConsumerSay(t *testing.T) {
	sent := headers.Copy{Consumer: "shipping", Topic: "other"}.String()
	onEach(t, single|leased, func(b *bed) {
		b.send(
			message{id: "a", headers: map[string]string{headers.Redrive: sent, "kafka_topic": "other"}, ends: skipped},
			message{id: "b", headers: map[string]string{headers.Redrive: sent, "kafka_topic": "third"}},
		)
		b.describe = func(in *engine.Input) { in.Message.InsideAddressee = true }
		b.send(message{id: "c", headers: map[string]string{headers.Redrive: sent, "kafka_topic": "other"}})
		b.judge()
	})
}

func TestRedrive_HeadersThatAnotherMessageHasInheritedDoNotRenewIt(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.distrust()
		b.wait(time.Hour)
		inherited := map[string]string{headers.Redrive: headers.Copy{At: time.Now()}.String(), store.HeaderRedriven: b.claimOf("other").String()}
		b.send(message{id: "a", age: 2 * time.Hour, headers: inherited, ends: expired})
		b.judge()
	})
}

func TestRedrive_OwnCopyIsNotTakenForTheDeferredOneOfAnotherConsumer(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		copyFor(time.Hour, message{id: "a", lane: "k"})(b)
		require.Equal(b.t, 1, b.deliver())
		own := headers.Copy{Consumer: "billing", Topic: topic}.String()
		require.NoError(b.t, b.try(message{id: "a", lane: "k", headers: map[string]string{headers.Redrive: own}}))
		b.send()
		require.Contains(b.t, b.books(), "a")
	}, defers)
}

func TestRedrive_CopyForAnotherIsNotAckedWhileItsKeyCantBeRead(t *testing.T) {
	onEach(t, single|leased, func(b *bed) {
		copyFor(time.Hour, message{id: "a", unread: dedup.NotNow(errFlaky)})(b)
		b.wait(time.Minute)
		require.Zero(b.t, b.deliver())
		b.messages["a"].unread, b.messages["a"].ends = errNoKey, permanent
		b.send()
		b.judge()
	})
}
