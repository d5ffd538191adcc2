package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Headers of the outbox message that is stored for an event.
const (
	// HeaderID identifies the event across all senders: the sender's name, the scope and the ID, each prefixed with
	// its length. Consumers use it as their key.
	HeaderID = "webhook_id"
	// HeaderSender holds the sender's name.
	HeaderSender = "webhook_sender"
	// HeaderType holds the event's type, if it has one.
	HeaderType = "webhook_type"
	// HeaderScope holds the event's scope, such as an account, if the sender provides one.
	HeaderScope = "webhook_scope"
)

// entry is an event as it is stored.
type entry struct {
	key     dedup.Key
	message store.Message
}

var errNoID = errors.New("event has no id")

// entries converts the valid events, and returns the first error among the others.
func (i *Ingest) entries(events []Event) (usable []entry, fault error) {
	for n, event := range events {
		one, err := i.entry(event)
		if err == nil {
			usable = append(usable, one)
		} else if fault == nil {
			fault = fmt.Errorf("event %d of %d: %w", n+1, len(events), err)
		}
	}
	return usable, fault
}

func (i *Ingest) entry(event Event) (entry, error) {
	if len(event.ID) == 0 || slices.Contains(event.ID, "") {
		return entry{}, errNoID
	}
	name, scope := i.config.Sender.Name, event.Scope
	if event.global {
		scope = ""
	}
	id := dedup.JoinParts(append([]string{name, scope}, event.ID...)...)
	if strings.ContainsRune(id, utf8.RuneError) { // JSON decoding turns all invalid characters into it
		return entry{}, errors.New("id contains invalid Unicode or U+FFFD")
	}
	key, err := dedup.Key{Scope: cmp.Or(scope, dedup.Global), ID: id}.Canonical()
	if err != nil {
		return entry{}, err
	}
	id = key.ID
	// Invariant: this claim differs from that of a consumer keyed by HeaderID, even one with the same name.
	// Otherwise that consumer would skip the event as a duplicate.
	key.ID = dedup.JoinParts("received", id)
	headers := maps.Clone(event.Headers)
	if headers == nil {
		headers = make(map[string]string)
	}
	for header, value := range map[string]string{HeaderID: id, HeaderSender: name, HeaderType: event.Type, HeaderScope: event.Scope} {
		if delete(headers, header); value != "" {
			headers[header] = value
		}
	}
	encodeUnsendable(headers)
	one := entry{key, store.Message{Topic: i.config.Topic, Key: i.config.OrderingKey(event), Headers: headers, Payload: event.Payload}}
	return one, one.message.Validate(math.MaxInt) // the store enforces the size limit
}

// encodeUnsendable moves each value that no header can hold, such as one with a line break, in base64 to its name
// with the suffix "_base64", as subscribers do. If that name is taken it is left, and the event is refused.
func encodeUnsendable(headers map[string]string) {
	for name, value := range headers {
		if utf8.ValidString(value) && !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			continue
		}
		if _, taken := headers[name+"_base64"]; !taken {
			delete(headers, name)
			headers[name+"_base64"] = base64.StdEncoding.EncodeToString([]byte(value))
		}
	}
}

// lanes is how many events of one request are stored concurrently, each on its own connection. A batch of a
// thousand must finish within the sender's timeout, or it never succeeds.
const lanes = 4

// storeAll stores each entry that is not stored yet. It skips entries too large for the outbox, and stops if the
// store fails. Entries with the same ordering key are stored in order.
func (i *Ingest) storeAll(ctx context.Context, entries []entry) (tooLarge, failure error) {
	var queues [lanes][]entry
	for n, one := range entries {
		lane := n % lanes
		if one.message.Key != "" {
			lane = one.message.Bucket() % lanes
		}
		queues[lane] = append(queues[lane], one)
	}
	var group sync.WaitGroup
	var large, failures [lanes]error
	for lane, queue := range queues {
		if len(queue) > 0 {
			group.Go(func() { large[lane], failures[lane] = i.storeInOrder(ctx, queue) })
		}
	}
	group.Wait()
	return errors.Join(large[:]...), errors.Join(failures[:]...)
}

// stretch is how many events of a lane get one further claim once they are all stored. A retry passes them in one round
// trip. If it spent one on each, a long list would use up the sender's timeout on its duplicates, and never get further.
const stretch = 64

func (i *Ingest) storeInOrder(ctx context.Context, queue []entry) (tooLarge, failure error) {
	for some := range slices.Chunk(queue, stretch) {
		if len(some) == stretch && i.claimStretch(ctx, some, store.Unit.Rollback) {
			continue
		}
		large, err := i.storeEach(ctx, some)
		if tooLarge = cmp.Or(large, tooLarge); err != nil {
			return tooLarge, err
		}
		if len(some) == stretch && large == nil {
			i.claimStretch(ctx, some, store.Unit.Commit)
		}
	}
	return tooLarge, nil
}

// claimStretch reports whether the claim of these entries is committed. If it is free, it is taken and given to end. Errors
// only cost the short cut.
func (i *Ingest) claimStretch(ctx context.Context, entries []entry, end func(store.Unit, context.Context) error) (stored bool) {
	parts := []string{"stretch"}
	for _, one := range entries {
		parts = append(parts, one.key.Scope, one.key.ID)
	}
	key := dedup.Key{Scope: dedup.Global, ID: fmt.Sprintf("%x", sha256.Sum256([]byte(dedup.JoinParts(parts...))))}
	id, err := dedup.NewClaimID(i.config.Name, key)
	if err != nil || i.outage.away.Load() {
		return false
	}
	of := store.Consumer{Name: i.config.Name, Retention: i.config.Retention}
	unit, held, err := i.store.Begin(ctx, store.Claim{ID: id, Consumer: of, Scope: key.Scope, IdleTimeout: i.config.Timeout})
	if unit != nil {
		_ = end(unit, ctx)
	}
	return err == nil && held != nil && held.Record.Status == dedup.Completed
}

func (i *Ingest) storeEach(ctx context.Context, entries []entry) (tooLarge, failure error) {
	for _, one := range entries {
		err := i.outage.bridge(ctx, func() error {
			_, err := i.claims.Do(ctx, one.key, func(ctx context.Context) error { return i.store.Append(ctx, one.message) })
			return err
		})
		if errors.Is(err, store.ErrMessage) {
			tooLarge = err
		} else if err != nil {
			return tooLarge, err
		}
	}
	return tooLarge, nil
}

const (
	// probeEvery is how often an unavailable database is probed. The consumer's own backoff grows to more than a
	// second, which is half the timeout of some senders.
	probeEvery = 100 * time.Millisecond
	// probeTimeout abandons a connection to a silent server, so that the next can be tried.
	probeTimeout = time.Second
	// lastTry is how long before its deadline a request tries for the last time: enough to
	// connect and to commit.
	lastTry = 200 * time.Millisecond
)

// outage holds requests while the database is unavailable. One request at a time probes it.
type outage struct {
	store Store
	away  atomic.Bool
	turn  chan struct{} // full while a request probes
}

func newOutage(st Store) *outage { return &outage{store: st, turn: make(chan struct{}, 1)} }

// bridge calls try again after each failure of the database, until the deadline of ctx is near:
// some senders never retry.
func (o *outage) bridge(ctx context.Context, try func() error) error {
	deadline, _ := ctx.Deadline()
	waiting, cancel := context.WithDeadline(ctx, deadline.Add(-lastTry))
	defer cancel()
	var before error
	for {
		o.wait(waiting)
		err := try()
		switch {
		case err == nil:
			o.away.Store(false)
			return nil
		case before != nil && ctx.Err() != nil:
			return before // the cause of the timeout
		case waiting.Err() != nil, o.store.Classify(err) != dedup.ClassInfrastructure:
			return err
		}
		before = err
		o.away.Store(true)
	}
}

// wait returns when the database answers, or ctx ends.
func (o *outage) wait(ctx context.Context) {
	if !o.away.Load() {
		return
	}
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return
	}
	for o.away.Load() {
		select {
		case <-time.After(probeEvery):
			o.probe(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (o *outage) probe(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := o.store.Now(ctx); err == nil {
		o.away.Store(false)
	}
}
