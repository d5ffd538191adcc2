package kafka_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store"
)

// patience bounds every wait for a fact.
const patience = 3 * time.Minute

// cluster is a real one, on which each test has topics of its own.
type cluster struct {
	t       *testing.T
	brokers []string
	admin   *kadm.Client
	prefix  string
}

func open(t *testing.T) *cluster {
	t.Helper()
	addresses := os.Getenv("ONCEBOX_KAFKA_BROKERS")
	require.NotEmpty(t, addresses, "ONCEBOX_KAFKA_BROKERS must name a Kafka; run `make test/all`")
	opened := &cluster{t: t, brokers: strings.Split(addresses, ","), prefix: "sink-" + uuid.NewString() + "-"}
	client, err := kgo.NewClient(kgo.SeedBrokers(opened.brokers...), kgo.UnknownTopicRetries(-1), kgo.MetadataMinAge(100*time.Millisecond))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	opened.admin = kadm.NewClient(client)
	return opened
}

// make makes a topic, and returns its name when the brokers know of it.
func (c *cluster) make(name string, settings map[string]*string) string {
	c.t.Helper()
	name = c.prefix + strings.TrimPrefix(name, c.prefix)
	c.eventually(func() error { // one that was deleted just now may still be there
		_, err := c.admin.CreateTopic(c.t.Context(), 2, 1, settings, name)
		return err
	})
	c.t.Cleanup(func() { _, _ = c.admin.DeleteTopics(context.WithoutCancel(c.t.Context()), name) })
	c.stored(name)
	return name
}

// remake deletes a topic that has records, and makes it again. It waits until the broker has the new one in
// its place: it may take records for the old one for a while, and forgets them.
func (c *cluster) remake(name string, settings map[string]*string) {
	c.t.Helper()
	_, err := c.admin.DeleteTopic(c.t.Context(), name)
	require.NoError(c.t, err)
	c.make(name, settings)
	c.eventually(func() error {
		if count := c.stored(name); count != 0 {
			return fmt.Errorf("%s does not begin anew: it has %d records", name, count)
		}
		return nil
	})
}

// stored is how many records a topic has had. It waits until the broker has all partitions: it may answer for
// a deleted topic of the name first, and then for none.
func (c *cluster) stored(name string) (count int64) {
	c.t.Helper()
	var ends kadm.ListedOffsets
	c.eventually(func() (err error) {
		if ends, err = c.admin.ListEndOffsets(c.t.Context(), name); err != nil {
			return err
		}
		return ends.Error()
	})
	ends.Each(func(one kadm.ListedOffset) { count += one.Offset })
	return count
}

// eventually waits until attempt returns no error.
func (c *cluster) eventually(attempt func() error) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		err := attempt()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			require.NoError(c.t, err, "not in time")
		}
	}
}

func (c *cluster) config() kafka.Config {
	return kafka.Config{Brokers: c.brokers, PublishTimeout: patience, Numbers: c.prefix + "numbers"}
}

// sinks are both kinds, the transactional one as the owner of bucket 3.
func (c *cluster) sinks() map[string]outbox.Sink {
	c.t.Helper()
	config := c.config()
	transactional, err := kafka.NewTransactional(c.t.Context(), config)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { _, _ = c.admin.DeleteTopics(context.WithoutCancel(c.t.Context()), config.Numbers) })
	c.t.Cleanup(transactional.Close)
	c.eventually(func() error { return c.resume(transactional) })
	plain, err := kafka.New(config)
	require.NoError(c.t, err)
	c.t.Cleanup(plain.Close)
	return map[string]outbox.Sink{"at least once": plain, "exactly once": transactional}
}

// resume takes bucket 3 over.
func (c *cluster) resume(to outbox.Sink) error {
	return to.(outbox.Resumer).Resume(c.t.Context(), outbox.Takeover{Origin: c.prefix, Bucket: 3, Epoch: 1})
}

// pages numbers messages, each with a key of its own, and makes pages of them.
type pages struct {
	origin string
	last   int64
}

func (p *pages) of(topics ...string) outbox.Page {
	page := outbox.Page{Origin: p.origin, Bucket: 3, Epoch: 1, Round: p.last, Inherited: true}
	for _, topic := range topics {
		p.last++
		page.Messages = append(page.Messages, store.Outgoing{Number: p.last, Message: store.Message{
			ID: uuid.NewString(), Topic: topic, Key: fmt.Sprint("account-", p.last), Payload: []byte(fmt.Sprint(p.last)),
		}})
	}
	return page
}
