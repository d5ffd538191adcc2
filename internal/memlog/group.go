package memlog

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/horizon"
)

// Window is how many unacked messages a group may have. It is JetStream's default.
const Window = 1000

// group is a position in a topic. Its maps are keyed by offsets.
type group struct {
	ordered bool
	next    int               // the offset of the first message that was not delivered
	unacked map[int]int       // how often each was delivered
	due     map[int]time.Time // when an unacked message that no reader has comes again
	doubted int               // the messages before this offset were with a reader that may have died
	lastAck time.Time
	lost    int64 // how many messages were deleted before their ack
	turn    *Turn // nil if nobody reads
}

func newGroup(offset int, ordered bool) *group {
	return &group{ordered: ordered, next: offset, unacked: make(map[int]int), due: make(map[int]time.Time)}
}

// skipTo forgets the messages before an offset.
func (g *group) skipTo(first int) {
	g.lost += int64(max(first-g.next, 0))
	g.next = max(g.next, first)
	for offset := range g.unacked {
		if offset < first {
			g.lost++
			delete(g.unacked, offset)
			delete(g.due, offset)
		}
	}
}

func (g *group) floor() int { return slices.Min(append(slices.Collect(maps.Keys(g.unacked)), g.next)) }

// reset goes back to the oldest unacked message. The acked ones behind it come again too.
func (g *group) reset() {
	g.next = g.floor()
	clear(g.unacked)
	clear(g.due)
}

// takeBack makes the messages that the last reader has left behind come again.
func (g *group) takeBack(ordered bool) {
	if ordered && len(g.unacked) > 0 {
		g.doubted = max(g.doubted, g.next)
		g.reset()
	}
	for offset := range g.unacked {
		if g.due[offset].IsZero() {
			g.due[offset] = time.Now()
		}
	}
}

// Member is a client's place in a group. One member at a time reads, and the others stand by.
type Member struct {
	// Ordered means that each turn begins at the group's oldest unacked message, and that the reader keeps nacked messages itself.
	Ordered bool

	client *Client
	topic  string
	group  *group
}

// Join enters a group, which begins at a position if it is new. Once a member has asked for order, all later ones get it.
func (c *Client) Join(group, name string, at horizon.Position, ordered bool) (member Member, err error) {
	err = c.request(name, func(t *topic) error {
		g, ok := t.groups[group]
		if !ok {
			g = newGroup(min(max(int(at.Offsets[0]), t.deleted), len(t.messages)), ordered)
			t.groups[group] = g
		}
		g.ordered = g.ordered || ordered
		member = Member{Ordered: g.ordered, client: c, topic: name, group: g}
		return nil
	})
	return member, err
}

// Turn is the time for which a member reads without a gap. Once it is over, its acks and nacks are lost.
type Turn struct {
	Member
	interrupt context.CancelFunc
}

// AwaitTurn stands by until the member may read, and returns nil if ctx ends first. An outage or a cut ends the turn, and calls
// interrupt, which must not use the log.
func (m Member) AwaitTurn(ctx context.Context, interrupt context.CancelFunc) *Turn {
	log := m.client.log
	log.mu.Lock()
	defer log.mu.Unlock()
	for ctx.Err() == nil {
		t := log.topic(m.topic)
		if m.client.connected() && m.group.turn == nil {
			m.group.takeBack(m.Ordered)
			m.group.turn = &Turn{m, interrupt}
			return m.group.turn
		}
		log.await(ctx, t.nextChange(), time.Time{})
	}
	return nil
}

// await releases the mutex until a change, the end of ctx, or a time unless that is zero.
func (l *Log) await(ctx context.Context, changed <-chan struct{}, until time.Time) {
	l.mu.Unlock()
	defer l.mu.Lock()
	if !until.IsZero() {
		deadline.SleepOr(ctx, time.Until(until), changed)
		return
	}
	select {
	case <-changed:
	case <-ctx.Done():
	}
}

// Delivery is a message on its way to a reader, which must not change its metadata or payload.
type Delivery struct {
	Message
	// Offset is the message's number in its topic, from 0.
	Offset int
	// Count is how often the message was delivered, from 1. With order, it starts again at each turn.
	Count int
	// Again means that a process may have died of the message.
	Again bool
}

// Fetch waits for messages, and returns up to most of them: first those that come again, then new ones. It returns none if ctx
// has ended or the turn is over.
func (t *Turn) Fetch(ctx context.Context, most int) []Delivery {
	log, g := t.client.log, t.group
	log.mu.Lock()
	defer log.mu.Unlock()
	for ctx.Err() == nil && g.turn == t {
		from := log.topic(t.topic)
		var fetched []Delivery
		deliver := func(offset int) {
			delete(g.due, offset)
			g.unacked[offset]++
			count := g.unacked[offset]
			fetched = append(fetched, Delivery{from.messages[offset], offset, count, count > 1 || offset < g.doubted})
		}
		var nextDue time.Time
		for _, offset := range slices.Sorted(maps.Keys(g.due)) {
			due := g.due[offset]
			if len(fetched) < most && !due.After(time.Now()) {
				deliver(offset)
			} else if nextDue.IsZero() || due.Before(nextDue) {
				nextDue = due
			}
		}
		for ; len(fetched) < most && g.next < len(from.messages) && len(g.unacked) < Window; g.next++ {
			deliver(g.next)
		}
		if len(fetched) > 0 {
			return fetched
		}
		log.await(ctx, from.nextChange(), nextDue)
	}
	return nil
}

// Ack finishes a message.
func (t *Turn) Ack(one Delivery) {
	t.tell(func(g *group) {
		delete(g.unacked, one.Offset)
		g.lastAck = time.Now()
	})
}

// Nack makes a message come again after a delay.
func (t *Turn) Nack(one Delivery, delay time.Duration) {
	t.tell(func(g *group) {
		if g.unacked[one.Offset] > 0 {
			g.due[one.Offset] = time.Now().Add(delay)
		}
	})
}

// Leave passes the turn on. With order, the next reader then knows that no process has died.
func (t *Turn) Leave() {
	t.tell(func(g *group) {
		g.turn = nil
		if t.Ordered {
			g.reset()
			g.doubted = 0
		}
	})
}

// tell changes the group, unless the turn is over.
func (t *Turn) tell(change func(*group)) {
	log := t.client.log
	log.mu.Lock()
	defer log.mu.Unlock()
	if t.group.turn == t {
		change(t.group)
		log.topic(t.topic).wakeReaders()
	}
}
