package kafka_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func TestSinks_ATopicThatWasMadeAgainIsFoundAgain(t *testing.T) {
	t.Parallel()
	c := open(t)
	for name, to := range c.sinks() {
		topic, numbered := c.make(name[:2], nil), &pages{origin: c.prefix}
		require.Equal(t, []error{nil, nil}, to.Publish(t.Context(), numbered.of(topic, topic)))
		c.remake(topic, nil)
		page := numbered.of(topic, topic, topic)
		c.eventually(func() error {
			err := errors.Join(to.Publish(t.Context(), page)...)
			if err != nil {
				require.ErrorIs(t, err, outbox.ErrTopicOutage)
				require.NotErrorIs(t, err, outbox.ErrOutage)
			}
			return err
		})
		require.Positive(t, c.stored(topic))
	}
}

func TestTransactional_NumbersThatWereMadeAgainAreFoundAgain(t *testing.T) {
	t.Parallel()
	c := open(t)
	to, topic, numbered := c.sinks()["exactly once"], c.make("orders", nil), &pages{origin: c.prefix}
	require.Equal(t, []error{nil}, to.Publish(t.Context(), numbered.of(topic)))
	c.remake(c.config().Numbers, map[string]*string{"cleanup.policy": new("compact")})
	page := numbered.of(topic)
	c.eventually(func() error {
		err := to.Publish(t.Context(), page)[0]
		if errors.Is(err, outbox.ErrFenced) { // as the relay does
			return errors.Join(err, c.resume(to))
		}
		return err
	})
}

func TestSinks_AMissingTopicWaitsAndAnImpossibleOneIsGivenUp(t *testing.T) {
	t.Parallel()
	c := open(t)
	for name, to := range c.sinks() {
		missing, numbered := c.prefix+"missing-"+name[:2], &pages{origin: c.prefix}
		results := to.Publish(t.Context(), numbered.of(missing, "no topic!", strings.Repeat("t", 250)))
		require.ErrorIs(t, results[0], outbox.ErrTopicOutage)
		require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[1]), "%v", results[1])
		require.Equal(t, dedup.ClassPermanent, dedup.ClassOf(results[2]), "%v", results[2])
		c.make(missing, nil)
		page := numbered.of(missing)
		c.eventually(func() error { return to.Publish(t.Context(), page)[0] })
	}
}

func TestSinks_TheLargestMessageOfAnOutboxFits(t *testing.T) {
	t.Parallel()
	c := open(t)
	for name, to := range c.sinks() {
		page := (&pages{origin: c.prefix}).of(c.make(name[:2], nil))
		one := &page.Messages[0].Message
		one.Headers = make(map[string]string)
		for i := range store.MaxHeaderBytes / 8 { // Kafka writes more around many small ones
			one.Headers[fmt.Sprintf("%04x", i)] = ""
		}
		size := len(one.Topic) + len(one.ID) + len(one.Key) + 4*len(one.Headers)
		one.Payload = random(store.DefaultMaxMessageBytes - size)
		require.NoError(t, one.Validate(store.DefaultMaxMessageBytes))
		require.Error(t, one.Validate(store.DefaultMaxMessageBytes-1))
		require.Equal(t, []error{nil}, to.Publish(t.Context(), page), name)
	}
}
