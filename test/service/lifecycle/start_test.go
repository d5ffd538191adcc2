package lifecycle_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/refusal"
)

const ignored = "only for a new consumer"

// moment returns a time between all earlier messages and all later ones. Kafka's timestamps are in milliseconds.
func (b *bed) moment() time.Time {
	at := time.Now().Add(2 * time.Millisecond)
	b.until("the moment has passed", func() bool { return time.Since(at) > 2*time.Millisecond })
	return at
}

func TestStart_TwoProcessesAndARestartSkipNothingMore(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS Postgres", func(t *testing.T, b *bed) {
		b.send(10)
		roles := []role{{Name: "now", startNow: true}, {Name: "then", startAt: b.moment()}, {Name: "always", startAt: time.Unix(0, 0)}}
		b.send(10)
		both := []*process{b.launch(roles...), b.launch(roles...)}
		for _, p := range both {
			require.NotContains(t, p.says(working).String(), ignored)
		}
		for _, p := range both {
			p.stop() // "now" has not had a message
		}
		b.accounts = 16 // also for partitions that were empty
		b.send(20)
		require.NotContains(t, b.start(roles...).String(), ignored)
		b.send(10)
		b.handlesFrom("now", 21)
		b.handlesFrom("then", 11)
		b.handlesFrom("always", 1)
	})
}

func TestStart_AConsumerOrGroupThatExistsSkipsNothing(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS Postgres", func(_ *testing.T, b *bed) {
		p := b.start(role{Name: billing}, role{Name: "former"})
		b.send(4)
		b.handlesFrom(billing, 1)
		b.handlesFrom("former", 1)
		p.stop()
		b.send(10)
		var accepted []string
		heir := role{Name: "heir", startAt: b.moment(), edit: func(c *oncebox.Settings) { c.Group, c.Accept = b.groupOf("former"), accepted }}
		refused := b.launch(role{Name: billing, startNow: true}, heir)
		b.until("the rename is refused", refused.hasEnded)
		accepted = refusal.Names(refused.end())
		b.start(role{Name: billing, startNow: true}, heir).says("it has run before").says("the group has a position")
		b.handlesFrom(billing, 1)
		b.handlesFrom("heir", 5)
	})
}

func TestStart_OutlivesItsGroupOnKafka(t *testing.T) {
	b := setup(t, settings["Kafka"])
	b.send(10)
	p := b.start(role{Name: billing, startNow: true})
	b.send(10)
	b.handlesFrom(billing, 11)
	p.stop()
	admin := b.kafka()
	await.NoError(t, patience, glance, func() error {
		_, err := admin.DeleteGroup(t.Context(), b.groupOf(billing))
		return err
	})
	b.send(10)
	b.start(role{Name: billing})
	b.handlesFrom(billing, 11)
}

func TestStart_IsRefusedWithoutALog(t *testing.T) {
	onEach(t, "RabbitMQ SQS", func(_ *testing.T, b *bed) {
		b.refuses("StartNow: this broker keeps no log", role{Name: billing, startNow: true})
		b.refuses("StartAt: this broker keeps no log", role{Name: billing, startAt: time.Now()})
		b.refuses("Rebuilds: this broker keeps no log", role{Name: rebuilt, Rebuilds: billing})
	})
}

func TestStart_ARefusalStoresNoPoint(t *testing.T) {
	b := setup(t, onPostgres)
	b.send(4)
	b.refuses("in the future", role{Name: billing, startAt: time.Now().Add(time.Hour)})
	b.refuses("can't be combined", role{Name: billing, startNow: true, startAt: time.Now()})
	b.start(role{Name: billing})
	b.handlesFrom(billing, 1)
}
