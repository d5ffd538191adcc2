package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/nats-io/nats.go"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// pullBytes limits what one request brings. The server cuts off a client that is 64 MB behind.
const pullBytes = 8 << 20

var errGap = errors.New("deliveries are missing, or the durable was reset")

// turn is the time for which a subscription reads the durable from its ack floor, without a gap.
type turn struct {
	*reader
	connected uint64 // the connection on which its messages have come
	doubted   uint64 // see [ordered]
	count     uint64 // the last consumer sequence
	newest    uint64 // the highest stream sequence

	mu    sync.Mutex
	open  map[uint64]*delivery // the unfinished messages, by stream sequence
	acked *delivery            // the last one
}

// delivery is a message in a lane.
type delivery struct {
	msg   *nats.Msg
	at    *nats.MsgMetadata
	again bool // it was delivered before, to a reader that may have died
}

// read resets the durable and delivers its messages. It returns why the turn has ended.
func (o *ordered) read(ctx, stopping, patience context.Context) error {
	t := &turn{reader: o.reader, connected: o.connection(), doubted: o.doubted, open: make(map[uint64]*delivery)}
	changed := o.conn.StatusChanged(nats.RECONNECTING, nats.CONNECTED, nats.CLOSED)
	defer o.conn.RemoveStatusListener(changed)
	if err := o.reset(stopping); err != nil {
		return err
	}
	from, err := o.newPull(min(o.lanes.Window, cmp.Or(o.held.MaxRequestBatch, o.lanes.Window)), o.pinnedFields())
	if err != nil {
		return err
	}
	reading, end := context.WithCancelCause(stopping)
	// The server keeps the floor. A reset delivers the acked messages above it again, which a Floor tells the source.
	source := o.lanes.Open(ctx, reading, patience, subscription.Hooks[*delivery]{Acked: t.ack, Floor: func(*delivery, bool) {}})

	var keepers sync.WaitGroup
	keeping, release := context.WithCancel(context.WithoutCancel(ctx)) // also while the last handlers finish
	keepers.Go(func() { end(o.keepPin(keeping, from.subject, changed)) })
	keepers.Go(func() { t.keepInProgress(keeping) })
	end(t.feed(reading, from, source))
	o.endPull(ctx, from)
	o.closeSource(stopping, source)
	release()
	keepers.Wait()
	t.confirm(min(o.held.PinnedTTL, ackTimeout))
	return context.Cause(reading)
}

// pinnedFields returns the fields of the reader's requests, as JSON.
func (o *ordered) pinnedFields() string {
	fields, most := fmt.Sprintf(`,"id":%q`, o.pin), max(pullBytes, 2*o.conn.MaxPayload())
	if limit := int64(o.held.MaxRequestMaxBytes); limit > 0 && limit < most { // a message might not fit into that
		return fields
	}
	return fmt.Sprintf(`%s,"max_bytes":%d`, fields, most)
}

// closeSource waits for the running handlers of a turn. Unless the subscription stops, a slow one holds up the other
// keys no longer than a dead process does.
func (o *ordered) closeSource(stopping context.Context, source *subscription.Source[*delivery]) {
	closed, done := context.WithCancel(context.WithoutCancel(stopping))
	o.closing.Go(func() {
		defer done()
		source.Close()
	})
	if deadline.Sleep(closed, min(o.held.PinnedTTL, usualPin)) && stopping.Err() != nil {
		<-closed.Done()
	}
}

// keepPin renews the pin until ctx ends or the pin may be lost. Only a new request renews it, also while the window is
// full, so this sends requests that are over before they get a message.
func (o *ordered) keepPin(ctx context.Context, subject string, changed <-chan nats.Status) error {
	request := fmt.Appendf(nil, `{"batch":1,"expires":1,"max_bytes":1,"group":%q,"id":%q}`, o.held.PriorityGroups[0], o.pin)
	due := time.NewTicker(o.pace())
	defer due.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
			return nats.ErrDisconnected
		case <-due.C:
		}
		asking, cancel := context.WithTimeout(ctx, o.held.PinnedTTL)
		answer, err := o.conn.RequestWithContext(asking, subject, request)
		cancel()
		if err != nil {
			return fmt.Errorf("renew pin: %w", err)
		}
		if status := answer.Header.Get("Status"); status == "423" || status == "400" { // or the durable has no pins any more
			return errUnpinned
		}
	}
}

// feed moves messages into the lanes until reading ends or fails.
func (t *turn) feed(reading context.Context, from *pull, source *subscription.Source[*delivery]) error {
	stream := feedback.SourceOf(t.config.Stream)
	for room := source.Room(); room > 0; room = source.Room() {
		all, failed := from.next(reading, room)
		entries := make([]subscription.Entry[*delivery], 0, len(all))
		for _, msg := range all {
			one, err := t.admit(msg)
			if err != nil {
				return err
			}
			if one != nil {
				entries = append(entries, subscription.Entry[*delivery]{
					One: one, Stamp: one.at.Timestamp, Place: stream.At(one.at.Sequence.Stream),
				})
			}
		}
		if failed != nil {
			return failed
		}
		source.SetKeys(entries, t.config.OrderingKey.key, func(one *delivery) (*message.Message, bool) {
			return one.build(0), one.again
		})
		source.Put(entries...)
	}
	return nil
}

// admit checks that msg is the durable's next delivery. It returns nil for one that this turn has had already.
func (t *turn) admit(msg *nats.Msg) (*delivery, error) {
	at, err := msg.Metadata()
	if err != nil {
		return nil, fmt.Errorf("read coordinates: %w", err)
	}
	if t.count++; at.Sequence.Consumer != t.count {
		return nil, errGap
	}
	one := &delivery{msg: msg, at: at, again: at.Sequence.Stream <= t.doubted || at.NumDelivered > 1}
	t.mu.Lock()
	defer t.mu.Unlock()
	if at.Sequence.Stream > t.newest {
		t.newest, t.open[at.Sequence.Stream] = at.Sequence.Stream, one
		return one, nil
	}
	if at.NumDelivered == 1 { // the stream has gone back
		return nil, errGap
	}
	if t.open[at.Sequence.Stream] == nil { // its ack was late or lost
		t.tell("ack", wordAck, one)
	}
	return nil, nil
}

// build returns the message as it is after so many nacks.
func (d *delivery) build(nacks int) *message.Message {
	return build(d.msg, d.at.Stream, d.at.Sequence.Stream, d.at.NumDelivered+uint64(max(nacks, 0)), d.at.Timestamp)
}

// messageOf converts a delivery for the handler, which may change its payload: a retry gets the original.
func messageOf(ctx context.Context, one *delivery, nacks int) *message.Message {
	made := one.build(nacks)
	made.Payload = slices.Clone(made.Payload)
	prepare(ctx, made, one.msg, one.at)
	if one.again {
		flow.NoteOf(made).Again = true
	}
	return made
}

func (t *turn) ack(one *delivery) {
	t.tell("ack", wordAck, one)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.open, one.at.Sequence.Stream)
	t.acked = one
}

// tell sends a word of the ack protocol.
func (t *turn) tell(action string, word []byte, one *delivery) {
	if t.again.Load() { // in a recreated stream, its sequence belongs to another message
		return
	}
	if err := t.conn.Publish(one.msg.Reply, word); err != nil {
		t.fault(t.connected, "Can't "+action+"; the message comes back", err, fieldsOf(one.msg))
	}
}

// keepInProgress keeps the server from delivering unfinished messages again, until ctx ends.
func (t *turn) keepInProgress(ctx context.Context) {
	for deadline.Sleep(ctx, t.config.AckWait/3) {
		t.mu.Lock()
		all := slices.Collect(maps.Values(t.open))
		t.mu.Unlock()
		for _, one := range all {
			t.tell("report that it is in progress", wordInWork, one)
		}
	}
}

// confirm waits until the server has processed the turn's acks, which a reset would overtake. It answers words in order.
func (t *turn) confirm(timeout time.Duration) {
	t.mu.Lock()
	last := t.acked
	t.mu.Unlock()
	if last != nil && t.conn.IsConnected() {
		_, _ = t.conn.Request(last.msg.Reply, wordInWork, timeout) // after a failure, some messages may be redelivered
	}
}
