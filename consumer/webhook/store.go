package webhook

import (
	"cmp"
	"context"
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
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Headers of the outbox message that is stored for an event.
const (
	// HeaderID identifies the event across all senders: the sender's name, the scope and the ID, each prefixed with
	// its length. Consumers use it as their key.
	HeaderID = "webhook_id"
	// HeaderSender holds the sender's name.
	HeaderSender = headers.WebhookSender
	// HeaderType holds the event's type, if it has one.
	HeaderType = "webhook_type"
	// HeaderScope holds the event's scope, such as an account, if the sender provides one.
	HeaderScope = "webhook_scope"
)

// entry is an event as it is stored.
type entry struct {
	key     dedup.Key
	message store.Message
	event   Event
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
	one := entry{key, store.Message{Topic: i.config.Topic, Key: i.config.OrderingKey(event), Headers: headers, Payload: withoutMembers(event.Payload, i.config.Sender.secrets)}, event}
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

// lanes is how many transactions of one request are open at once, each on its own connection. A batch of a
// thousand must finish within the sender's timeout, or it never succeeds.
const lanes = 4

// storeAll stores each entry that is not stored yet. It keeps those that are too large for the outbox as dead letters, and stops if the
// store fails. Entries with the same ordering key are stored in order.
func (i *Ingest) storeAll(ctx context.Context, entries []entry) (tooLarge, failure error) {
	var queues [lanes][]entry
	for n, one := range i.withoutStored(ctx, entries) {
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

const (
	// longList is the number of events from which their claims are looked up together.
	longList = 16
	// lookUpAtOnce is the most that [store.Forecasting] takes.
	lookUpAtOnce = 1000
)

// withoutStored leaves out the entries of a long list whose claims have committed. If a retry spent a round trip on each, they
// could use up the sender's timeout, and it would never get further. An error only costs this short cut.
//
// Invariant: the last entry stays. Its claim waits for replicas, and so for all that the look has seen.
func (i *Ingest) withoutStored(ctx context.Context, entries []entry) (left []entry) {
	claims := i.roles.Forecasting
	if claims == nil || len(entries) < longList || i.outage.away.Load() {
		return entries
	}
	last := len(entries) - 1
	for some := range slices.Chunk(entries[:last], lookUpAtOnce) {
		ids := make([]dedup.ClaimID, len(some))
		for n, one := range some {
			ids[n], _ = dedup.NewClaimID(i.config.Name, one.key) // both have been checked
		}
		known, err := claims.Standings(ctx, ids)
		if err != nil {
			return entries
		}
		for n, one := range some {
			if claim := known[n].Claim; claim == nil || claim.Failed || one.event.variant != "" {
				left = append(left, one)
			}
		}
	}
	return append(left, entries[last])
}

func (i *Ingest) storeInOrder(ctx context.Context, queue []entry) (tooLarge, failure error) {
	for most := firstShared; len(queue) > 0; {
		if stored := i.storeTogether(ctx, queue[:min(len(queue), most)]); stored > 0 {
			queue, most = queue[stored:], max(sharedGrowth*stored, firstShared)
			continue
		}
		err := i.storeOne(ctx, queue[0])
		if errors.Is(err, store.ErrMessage) {
			tooLarge = err
		} else if err != nil {
			return tooLarge, err
		}
		queue = queue[1:]
	}
	return tooLarge, nil
}

const (
	// The transactions of a lane begin with firstShared events, and grow by the factor sharedGrowth. If one for all outlasted the
	// sender's timeout on a slow database, no retry would get any further.
	firstShared, sharedGrowth = 8, 4
	// sharedBytes bounds the payloads of one transaction, which a store may keep in memory until COMMIT.
	sharedBytes = 4 << 20
)

// storeTogether stores the leading entries in one transaction, and returns how many are stored, now or earlier. After a failure the
// engine offers less room, so the entry that is at fault soon comes alone.
func (i *Ingest) storeTogether(ctx context.Context, queue []entry) (stored int) {
	claims := engine.TransactionalOf(i.claims)
	queue = queue[:min(len(queue), claims.Room())]
	if len(queue) < 2 || i.outage.away.Load() {
		return 0
	}
	var shared engine.Batch
	size := 0
	for _, next := range queue {
		input, err := i.inputOf(next)
		if size += len(next.message.Payload); err != nil || size > sharedBytes {
			break
		}
		shared.Inputs = append(shared.Inputs, input)
	}
	outcomes, _ := claims.HandleBatch(ctx, shared)
	for stored < len(outcomes) && outcomes[stored].Acks() {
		stored++
	}
	return stored
}

// variantSchema digests the variant of an event. A claim from v0.7.0 has no fingerprint, and matches any.
var variantSchema = dedup.Schema{Action: "oncebox webhook", Fields: []dedup.Field{{Name: "variant"}}}

// inputOf returns the call that claims an entry, and appends its message.
func (i *Ingest) inputOf(stored entry) (claim engine.Input, err error) {
	claim = engine.Input{Key: stored.key, Run: func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
		return store.Answer{}, i.appendTraced(ctx, stored.message)
	}}
	if variant := stored.event.variant; variant != "" {
		claim.Fingerprint, err = variantSchema.Fingerprint(map[string]dedup.Value{"variant": dedup.Bytes([]byte(variant))})
	}
	return claim, err
}

// storeOne stores an event or its dead letter. The error wraps [store.ErrMessage] if the store has room for neither.
func (i *Ingest) storeOne(ctx context.Context, stored entry) error {
	claim, err := i.inputOf(stored)
	if err != nil {
		return err
	}
	err = i.outage.bridge(ctx, func() error {
		_, outcome := engine.TransactionalOf(i.claims).Handle(ctx, claim)
		return outcome.Err()
	})
	switch {
	case errors.Is(err, store.ErrMessage):
		if kept := i.keep(ctx, stored.message, err); kept == nil || i.store.Classify(kept) == dedup.ClassInfrastructure {
			return kept
		}
	case errors.Is(err, dedup.ErrKeyReused):
		event := stored.event
		event.ID, event.variant = append(slices.Clip(event.ID), event.variant), ""
		further, err := i.entry(event)
		switch {
		case err != nil:
			return i.keep(ctx, stored.message, err)
		case event.certain:
			return i.storeOne(ctx, further)
		}
		return i.keep(ctx, further.message, errReturned)
	}
	return err
}

// appendTraced stores an event with the trace of its request, unless that would make it too large.
func (i *Ingest) appendTraced(ctx context.Context, event store.Message) error {
	if err := outbox.Append(ctx, i.store, event); !errors.Is(err, store.ErrMessage) {
		return err
	}
	return i.store.Append(ctx, event)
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
