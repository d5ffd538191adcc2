package subscription

import (
	"errors"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/msgtype/decoded"
)

// SetKeys gives entries their ordering keys. build returns the message of one, or nil, and whether a process may have died
// of it. Those are read under the consumer's watch, if the subscription has one.
func (s *Source[M]) SetKeys(all []Entry[M], orderingKey func(*message.Message) string, build func(M) (msg *message.Message, doubted bool)) {
	var entries []*Entry[M]
	var messages []*message.Message
	var envelopes []feedback.Envelope
	watch := feedback.SubscriptionOf(s.ctx).Watch
	for i := range all {
		if msg, doubted := build(all[i].One); doubted && msg != nil && watch != nil {
			entries, messages = append(entries, &all[i]), append(messages, msg)
			envelopes = append(envelopes, feedback.Envelope{ID: msg.UUID, Metadata: msg.Metadata, Payload: msg.Payload})
		} else {
			all[i].setKey(orderingKey, msg, s.lanes.Log)
		}
	}
	if len(messages) > 0 {
		unread := watch(s.stopping, envelopes, func(i int) { entries[i].setKey(orderingKey, messages[i], s.lanes.Log) })
		for i, why := range unread { // a source that stops delivers none of them
			entries[i].deadly = why
		}
	}
	for i := range all {
		if all[i].Key == feedback.KeyUnavailable {
			all[i].readAgain = func(entries []Entry[M]) { s.SetKeys(entries, orderingKey, build) }
		}
	}
}

// keyPause is the time between two tries to read an ordering key in an outage.
const keyPause = time.Second

// placeWhenReadable gives the unplaced messages their lanes, in order, each as soon as its ordering key can be read.
func (s *Source[M]) placeWhenReadable(first *item[M]) {
	for first != nil && s.stopping.Err() == nil {
		read := []Entry[M]{{One: first.One, Stamp: first.Stamp, Place: first.Place}}
		first.readAgain(read)
		if read[0].readAgain == nil {
			first = s.placeReadable(read[0])
			continue
		}
		s.lanes.Log.Fault("decoder", "Message waits, and so do all behind it; no attempt is counted", feedback.ErrKeyUnavailable, nil)
		deadline.Sleep(s.stopping, keyPause)
	}
}

// placeReadable takes the first unplaced message with its key, and places it and those behind it. It returns the next message whose
// key is unavailable, or nil.
func (s *Source[M]) placeReadable(first Entry[M]) *item[M] {
	s.lanes.mu.Lock()
	defer s.lanes.mu.Unlock()
	s.unplaced.Entry = first
	for s.unplaced != nil && s.unplaced.readAgain == nil {
		s.place(s.unplaced)
		s.unplaced = s.unplaced.next
	}
	s.lanes.dispatch()
	return s.unplaced
}

// keptDecoded is the largest payload whose value waits in a lane, in bytes. A window of larger ones would take several
// times its memory.
const keptDecoded = 16 << 10

func (e *Entry[M]) setKey(orderingKey func(*message.Message) string, msg *message.Message, log *Log) {
	var slot decoded.Slot
	if msg != nil && len(msg.Payload) <= keptDecoded {
		msg.SetContext(decoded.With(msg.Context(), &slot))
	}
	e.Key = keyOf(orderingKey, msg, log)
	e.decoded = slot.Load()
}

// errKeyPanicked leaves out the panic's value, which may quote the message.
var errKeyPanicked = errors.New("OrderingKey has panicked")

// keyOf calls a program's OrderingKey. If that panics or the message is nil, it returns a key that all such messages
// share.
func keyOf(orderingKey func(*message.Message) string, msg *message.Message, log *Log) (key string) {
	key = "\x00unknown"
	if msg == nil {
		return key
	}
	defer func() {
		if recover() != nil {
			log.Fault("OrderingKey", "Message has no ordering key; it is in order only with others that have none", errKeyPanicked, nil)
		}
	}()
	return orderingKey(msg)
}
