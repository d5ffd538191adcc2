// Package memlog is the server of a broker in memory, for tests. It behaves as JetStream does with one stream for each topic.
// It has no goroutine and does not poll, so simulated time passes at no cost. All its types are safe for concurrent use.
//
// A test works on the [Log], which meets no faults. Each process has a [Client], and reads in a [Turn]:
//
//	log := memlog.New(7 * 24 * time.Hour)
//	client := log.Client()
//	config := oncebox.Config{Broker: memlog.Bind(new(consumertest.Broker), client)}
//	client.Cut() // kill -9
package memlog

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// Message is a message of a topic.
type Message struct {
	ID       string
	Metadata map[string]string
	Payload  []byte
	// At is set by the log.
	At time.Time
}

func (m Message) clone() Message {
	m.Metadata, m.Payload = maps.Clone(m.Metadata), slices.Clone(m.Payload)
	return m
}

// Log holds topics, and the positions of their groups. A topic is made at its first use.
type Log struct {
	keeps time.Duration

	mu     sync.Mutex // guards the rest, and all topics, groups, clients and turns
	topics map[string]*topic
	away   bool
}

// topic numbers its messages by offsets, from 0.
type topic struct {
	messages []Message      // the deleted ones too
	deleted  int            // the offset of the first message that is kept
	copies   map[string]int // the offset of the last message with an identity
	groups   map[string]*group
	changed  chan struct{} // closed when a reader may have something to do; nil if none waits
}

// New returns an empty log that deletes messages at an age, or never if that is zero.
func New(keeps time.Duration) *Log {
	return &Log{keeps: keeps, topics: make(map[string]*topic)}
}

// Send stores a copy of a producer's message, even if the topic has one with the same ID.
func (l *Log) Send(topic string, message Message) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.topic(topic).append(message)
}

// Stored returns copies of all messages that a topic has ever stored, in their order.
func (l *Log) Stored(topic string) []Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	stored := slices.Clone(l.topic(topic).messages)
	for i, message := range stored {
		stored[i] = message.clone()
	}
	return stored
}

// Floor returns the offset of the oldest kept message that a group has not acked, or else that of the next message.
func (l *Log) Floor(name, topic string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.topic(topic)
	if g, ok := t.groups[name]; ok {
		return g.floor()
	}
	return t.deleted
}

// Rewind replaces a group by one that begins with the first message at or after a time. The zero time deletes the group, and an
// unknown group stays unknown. No process may be subscribed to the group.
func (l *Log) Rewind(name, topic string, to time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.topic(topic)
	old, ok := t.groups[name]
	delete(t.groups, name)
	if ok && !to.IsZero() {
		t.groups[name] = newGroup(t.offsetAt(to), old.ordered)
	}
}

// SetAway begins or ends an outage for all clients. An outage ends all turns, and loses nothing that was stored.
func (l *Log) SetAway(away bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.away = away
	l.reviewTurns()
}

// reviewTurns ends the turns of clients that can't reach the log, and wakes those that stand by.
func (l *Log) reviewTurns() {
	for _, t := range l.topics {
		for _, g := range t.groups {
			if g.turn != nil && !g.turn.client.connected() {
				g.turn.interrupt()
				g.turn = nil
			}
		}
		t.wakeReaders()
	}
}

// topic returns a topic, after deleting the messages that have grown too old.
func (l *Log) topic(name string) *topic {
	t, ok := l.topics[name]
	if !ok {
		t = &topic{copies: make(map[string]int), groups: make(map[string]*group)}
		l.topics[name] = t
	}
	before := t.deleted
	for l.keeps > 0 && t.deleted < len(t.messages) && time.Since(t.messages[t.deleted].At) >= l.keeps {
		t.deleted++
	}
	if t.deleted > before {
		for _, g := range t.groups {
			g.skipTo(t.deleted)
		}
	}
	return t
}

func (t *topic) append(message Message) {
	message.At = time.Now().Round(0)
	t.messages = append(t.messages, message.clone())
	t.wakeReaders()
}

// offsetAt returns the offset of the first kept message at or after a time, or else that of the next message.
func (t *topic) offsetAt(from time.Time) int {
	offset, _ := slices.BinarySearchFunc(t.messages, from, func(message Message, from time.Time) int { return message.At.Compare(from) })
	return max(offset, t.deleted)
}

func (t *topic) nextChange() <-chan struct{} {
	if t.changed == nil {
		t.changed = make(chan struct{})
	}
	return t.changed
}

func (t *topic) wakeReaders() {
	if t.changed != nil {
		close(t.changed)
		t.changed = nil
	}
}
