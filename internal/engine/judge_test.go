package engine_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// fate is how a message ends. Any other value is the class of its dead letter, or of the final error of a call.
type fate = dedup.Class

const (
	done      fate = ""
	refused   fate = "answered with a refusal"
	held      fate = "deferred behind a letter"
	skipped   fate = "acked without an effect"
	abandoned fate = "charged, and never booked"
)

func isLetter(f fate) bool { return f.Final() }

func (b *bed) wrong(format string, args ...any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.wrongs = append(b.wrongs, fmt.Sprintf(format, args...))
}

func (b *bed) values(key string) []string {
	all, _ := b.store.Value(key)
	return strings.Fields(all)
}

func (b *bed) books() []string { return b.values("books") }

// fateOf returns what has become of a message so far. It asks the engine nothing.
func (b *bed) fateOf(m message) fate {
	isDeferred := false
	for _, id := range b.deferred.Range { // first, since a retry may move it on meanwhile
		isDeferred = isDeferred || id == m.id
	}
	letters := b.letters()
	b.mu.Lock()
	told := b.told[m.id]
	b.mu.Unlock()
	switch at := slices.IndexFunc(letters, func(one store.StoredLetter) bool { return one.MessageID == m.id }); {
	case at >= 0:
		if string(letters[at].Payload) != m.id || letters[at].Metadata["id"] != m.id || letters[at].Topic != topic {
			b.wrong("the letter of %s is not that message", m.id)
		}
		return letters[at].Class
	case told != nil:
		return classOfFinal(told)
	case slices.Contains(b.books(), m.effect()):
		return done
	case slices.Contains(b.values("refusals"), m.id):
		return refused
	case isDeferred:
		return held
	case b.chargesOf(m) > 0:
		return abandoned
	}
	return skipped
}

// judgeAck is called when a message is acked.
func (b *bed) judgeAck(id string) {
	m := b.message(id)
	if is := b.fateOf(m); (is == skipped || is == abandoned) && !b.mayEnd(m, is) {
		b.wrong("%s is acked, and neither done nor stored", id)
	}
}

// mayEnd reports whether a message may be acked without being done or stored.
func (b *bed) mayEnd(m message, is fate) bool {
	return m.ends == is || b.config.Recovery.Path == dedup.Abandon && len(b.unresolved()) > 0
}

// judgeEffects checks what holds at any time, whatever has failed.
func (b *bed) judgeEffects() {
	books := b.books()
	if all := slices.Concat(books, b.values("refusals")); len(slices.Compact(slices.Sorted(slices.Values(all)))) < len(all) {
		b.wrong("an effect is doubled: %v", all)
	}
	var events []string
	for _, one := range b.published("booked") {
		events = append(events, string(one.Payload))
	}
	owed := slices.Clone(books)
	for _, m := range b.messages {
		if m.muted {
			owed = slices.DeleteFunc(owed, func(effect string) bool { return effect == m.effect() })
		}
		booked := slices.Index(books, m.effect())
		if charges := b.chargesOf(*m); charges > 1 || booked >= 0 && b.way&leasing != 0 && charges == 0 {
			b.wrong("%s is charged under %d keys", m.id, charges)
		}
		for _, later := range b.messages {
			inOrder := m.lane != "" && later.lane == m.lane && later.place > m.place || m.version > 0 && later.version > m.version
			if at := slices.Index(books, later.effect()); inOrder && m.id == m.key && later.id == later.key && at >= 0 && at < booked {
				b.wrong("%s has passed %s", later.id, m.id)
			}
		}
	}
	if !slices.Equal(events, owed) {
		b.wrong("the events are %v, and the books %v", events, books)
	}
}

// judgeFates checks that each message has ended as it says. With mayPark, any may wait for an operator instead.
func (b *bed) judgeFates(mayPark bool) {
	for _, m := range b.messages {
		is := b.fateOf(*m)
		waits := isLetter(is) || is == held && len(b.letters()) > 0
		switch {
		case is == m.ends, mayPark && (waits || b.mayEnd(*m, is)):
		case mayPark && is == done && m.ends == skipped && m.unread == nil && len(b.letters()) > 0: // what would have stopped it is parked
		case isLetter(is) && isLetter(m.ends) && b.way&calling != 0: // a retry is told less than the first call
		default:
			b.wrong("%s has ended as %q, and not as %q", m.id, is, m.ends)
		}
	}
}

// judgeRecords checks that no acked message has left its record open, unless an operator has its letter.
func (b *bed) judgeRecords() {
	open, _ := b.store.ListRecords(b.t.Context(), store.RecordQuery{Which: store.ChooseProcessing}, 1)
	if len(open) > 0 && !open[0].Record.Released && len(b.letters()) == 0 {
		b.wrong("a record is left open: %s", open[0].Reason)
	}
}

// judge checks a bed that has come to rest after no fault.
func (b *bed) judge() {
	b.judgeEffects()
	b.judgeFates(false)
}
