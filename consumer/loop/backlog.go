package loop

import (
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
)

// backlogBytes bounds the messages that a consumer has taken and not finished. Their callers may all give up, and call again.
const backlogBytes = 32 << 20

// backlog accounts for the calls that are in a reader's lanes. It is safe for concurrent use.
type backlog struct {
	freed chan struct{} // has a value when there may be room

	mu        sync.Mutex // guards the rest
	bytes     int
	abandoned map[digest]*call // those of which a caller has given up
}

func newBacklog() *backlog {
	return &backlog{freed: make(chan struct{}, 1), abandoned: make(map[digest]*call)}
}

// awaitRoom returns how many bytes are free, as soon as any are, or when stopping ends.
func (b *backlog) awaitRoom(stopping context.Context) int {
	for {
		b.mu.Lock()
		room := backlogBytes - b.bytes
		b.mu.Unlock()
		if room > 0 || stopping.Err() != nil {
			return room
		}
		select {
		case <-b.freed:
		case <-stopping.Done():
		}
	}
}

func (b *backlog) add(taken *call) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes += taken.size
}

// finish tells all callers of a message that it is acked.
func (b *backlog) finish(acked *call) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes, acked.isAcked = b.bytes-acked.size, true
	if b.abandoned[acked.digest] == acked {
		delete(b.abandoned, acked.digest)
	}
	close(acked.done)
	select {
	case b.freed <- struct{}{}:
	default:
	}
}

// abandon lets later calls find one whose caller has given up.
func (b *backlog) abandon(taken *call) {
	sum := digestOf(taken)
	b.mu.Lock()
	defer b.mu.Unlock()
	if !taken.isAcked && b.abandoned[sum] == nil {
		taken.digest, b.abandoned[sum] = sum, taken
	}
}

// abandonedCopyOf returns the unfinished call that a new one repeats, or nil.
func (b *backlog) abandonedCopyOf(fresh *call) *call {
	b.mu.Lock()
	isEmpty := len(b.abandoned) == 0
	b.mu.Unlock()
	if isEmpty {
		return nil
	}
	sum := digestOf(fresh)
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.abandoned[sum]
}

// digest is equal for two calls only if a consumer must take the second for a duplicate.
type digest [sha256.Size]byte

// digestOf covers all that a key can be made of. That includes the timestamp, from which a window counts.
func digestOf(of *call) digest {
	payload := sha256.Sum256(of.message.Payload)
	parts := []string{of.message.UUID, of.sent.UTC().Format(time.RFC3339Nano), string(payload[:])}
	for _, name := range slices.Sorted(maps.Keys(of.message.Metadata)) {
		if !headers.CountsDeliveries(name) {
			parts = append(parts, name, of.message.Metadata[name])
		}
	}
	return sha256.Sum256([]byte(dedup.JoinParts(parts...)))
}

func sizeOf(msg *message.Message) int {
	size := len(msg.UUID) + len(msg.Payload)
	for name, value := range msg.Metadata {
		size += len(name) + len(value)
	}
	return size
}
