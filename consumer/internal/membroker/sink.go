package membroker

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/memlog"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// These are as in outbox/sink/jetstream, which can't be imported without the client of NATS.
const (
	headerOutbox = "Oncebox-Outbox"
	headerKey    = "Oncebox-Ordering-Key"
	headerNumber = "Oncebox-Number"

	clockSkew = 5 * time.Minute
	leftovers = time.Minute
	// trusted is for how long it leaves copies to the duplicate window, and does not search.
	trusted = 45 * time.Second
)

// sink drops the copies that outbox/sink/jetstream drops: those within the duplicate window, and those of messages that a bucket's
// former owner has published after it last saved its cursor.
type sink struct {
	client *memlog.Client

	mu        sync.Mutex
	takeovers map[string]*takeover // by bucketName
}

var _ outbox.Resumer = (*sink)(nil)

type takeover struct {
	at       time.Time
	since    time.Time            // what the former owner has published since then may come again
	searched map[string]time.Time // when each topic was searched for those messages
}

func bucketName(origin string, bucket int) string { return origin + "/" + strconv.Itoa(bucket) }

func (s *sink) Resume(_ context.Context, from outbox.Takeover) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	s.takeovers[bucketName(from.Origin, from.Bucket)] = &takeover{now, now.Add(from.Quiet - from.SavedAgo), make(map[string]time.Time)}
	return nil
}

// Mark is empty, since the sink searches by time.
func (*sink) Mark(int) string { return "" }

func (s *sink) Publish(_ context.Context, page outbox.Page) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	bucket := bucketName(page.Origin, page.Bucket)
	last := s.takeovers[bucket]
	searches := last != nil && (page.Inherited || time.Since(last.at) <= leftovers) && time.Since(last.since) >= trusted
	results := make([]error, len(page.Messages))
	failed := false
	for i, one := range page.Messages {
		if failed {
			results[i] = outbox.ErrNotTried
			continue
		}
		if searches && last.searched[one.Topic].IsZero() {
			last.searched[one.Topic] = time.Now()
		}
		identity := page.Origin + "\n" + one.Headers[store.HeaderRedriven] + one.Headers[headers.Redrive] + "\n" + one.ID
		err := s.client.Publish(one.Topic, messageOf(one, bucket), identity, func(first memlog.Message) bool {
			return last != nil && first.Metadata[headerOutbox] == bucket && !first.At.Before(last.since.Add(-clockSkew)) && !first.At.After(last.searched[one.Topic])
		})
		if err != nil {
			results[i], failed = fmt.Errorf("%w: %w", outbox.ErrOutage, err), true
		}
	}
	return results
}

func messageOf(one store.Outgoing, bucket string) memlog.Message {
	metadata := make(map[string]string, len(one.Headers)+3)
	maps.Copy(metadata, one.Headers)
	delete(metadata, headers.OnWire)
	delete(metadata, headerNumber)
	metadata[headerOutbox] = bucket
	if one.Key != "" {
		metadata[headerKey], metadata[headerNumber] = one.Key, strconv.FormatInt(one.Number, 10)
	}
	return memlog.Message{ID: one.ID, Metadata: metadata, Payload: one.Payload}
}
