package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
)

type verdict string

const vanished, doubled, reordered, stalled verdict = "vanished", "doubled", "reordered", "stalled"

// fault is a broken promise. Its kind names no message, so that it is the same in a shorter story.
type fault struct {
	verdict      verdict
	kind, detail string
}

func (f *fault) Error() string { return fmt.Sprintf("%s: %s (%s)", f.verdict, f.kind, f.detail) }

// fate is a right end of a message.
type fate string

const handled, duplicate, stale, skipped, removed, visible fate = "handled", "duplicate", "stale", "skipped", "removed", "waiting"

// state is what a database shows while the service is at rest.
type state struct {
	effects []effect
	waiting map[string]waiting // by UUID
}

// effect is what a handler was given, in a run that was committed.
type effect struct {
	UUID, Deployment, Kind, ID, Account string
	Cents                               int64
}

// waiting is a dead letter, or a message that is deferred behind one.
type waiting struct {
	Letter bool
	Class  dedup.Class // of that letter
	Lane   string      // empty for a letter that holds none
	Reason string
}

// unread reports whether it waits for a deployment that can read it.
func (w waiting) unread() bool { return w.Class == dedup.ClassInvalidKey }

// keptInLane reports whether it has no handler and holds its ordering key, or waits behind such a message.
func (w waiting) keptInLane() bool {
	return w.Class == dedup.ClassPermanent && strings.Contains(w.Reason, "has no handler:")
}

// aside reports whether it has left the line of its key.
func (w waiting) aside() bool { return w.unread() || w.Letter && w.Lane == "" }

func (s state) String() string {
	text := "effects:"
	for _, one := range s.effects {
		text += " " + one.UUID + "@" + one.Deployment
	}
	for _, uuid := range slices.Sorted(maps.Keys(s.waiting)) {
		text += fmt.Sprintf("\n%s waits: %+v", uuid, s.waiting[uuid])
	}
	return text
}

// judge knows what was sent, deployed and ordered. It compares that with the database, and asks oncebox nothing.
type judge struct {
	messages    []*sent
	acked       int           // how many of them the broker has no more
	started     []*deployment // by their first start
	running     []*deployment // by their last
	refused     bool
	warned      bool // see hasWarned
	removed     map[*intent]bool
	forestalled map[*intent]*deployment
	logged      func() string

	before              state
	fates               map[*sent]fate
	done                map[*intent][]*deployment
	wasAside, wasUnread map[*sent]bool
	lostPlace           map[*sent]bool   // it has failed without holding its key, so a redrive puts it at the end
	keptIn              map[*sent]string // the lane of its type's name, once it has left that for the end of the lane of its key
	mayBeDone           map[*intent]bool // its outcome has been unknown
}

func newJudge(logged func() string) *judge {
	return &judge{
		removed: map[*intent]bool{}, forestalled: map[*intent]*deployment{}, logged: logged, fates: map[*sent]fate{},
		done: map[*intent][]*deployment{}, wasAside: map[*sent]bool{}, wasUnread: map[*sent]bool{}, mayBeDone: map[*intent]bool{},
		lostPlace: map[*sent]bool{}, keptIn: map[*sent]string{},
	}
}

func named(all []*deployment, name string) *deployment {
	if i := slices.IndexFunc(all, func(d *deployment) bool { return d.name == name }); i >= 0 {
		return all[i]
	}
	return nil
}

func anyHas(all []*deployment, trait string) bool {
	return slices.ContainsFunc(all, func(d *deployment) bool { return d.Has(trait) })
}

func allHave(all []*deployment, trait string) bool {
	return !slices.ContainsFunc(all, func(d *deployment) bool { return !d.Has(trait) })
}

func (j *judge) find(uuid string) *sent {
	if i := slices.IndexFunc(j.messages, func(m *sent) bool { return m.uuid == uuid }); i >= 0 {
		return j.messages[i]
	}
	return nil
}

func (j *judge) noteSent(s step) *sent {
	number := len(j.messages) + 1
	m := &sent{&intent{s.Name, number, s.Words}, s.Name, s.Words}
	if original := j.find(s.Name); original != nil {
		m.intent, m.uuid = original.intent, fmt.Sprint(s.Name, ".", number)
	}
	j.messages = append(j.messages, m)
	return m
}

func (j *judge) noteStart(d *deployment) {
	if j.running = append(j.running, d); !slices.Contains(j.started, d) {
		j.started = append(j.started, d)
	}
}

// noteRefusal returns a fault unless Run had a reason to refuse d.
func (j *judge) noteRefusal(d *deployment, refusal error) error {
	rollback := slices.Contains(j.started, d)
	deferred := slices.ContainsFunc(j.messages, func(m *sent) bool { return j.before.waiting[m.uuid].Lane != "" })
	reason := func(other *deployment) bool {
		mayRename := d.gains(other) && other.gains(d)
		moves := d.Has("neighbour") && !d.Has(frozen) && other.Has(frozen) && slices.ContainsFunc(j.messages, func(m *sent) bool { return m.kind() == frozen })
		return deferred && d.ordersOtherwise(other) ||
			!rollback && (d.differs(other, ofVersions, ofName) || !d.Has("keys-may-change") && (d.differs(other, ofKeys) || mayRename || moves))
	}
	switch {
	case d.Has("key-is-entity"), slices.ContainsFunc(j.started, reason):
		j.refused = true
		return nil
	case rollback:
		return &fault{stalled, "a rollback is refused", refusal.Error()}
	}
	return &fault{stalled, "a harmless deployment is refused", refusal.Error()}
}

// look returns the first fault that has happened since the last look.
func (j *judge) look(now state) error {
	for uuid, w := range now.waiting {
		if w.keptInLane() && anyHas(j.started, "order-by-owner") && !j.understood(j.find(uuid)) { // its sender's key is the account
			j.wasAside[j.find(uuid)] = true
		}
	}
	for i := len(j.before.effects); i < len(now.effects); i++ {
		got := now.effects[i]
		m, by := j.find(got.UUID), named(j.started, got.Deployment)
		if got != (effect{m.uuid, by.name, m.kind(), m.id, m.account(), m.cents()}) {
			return &fault{vanished, "a handler got other values than were sent, as " + m.spelling(), fmt.Sprintf("%+v", got)}
		}
		if err := cmp.Or(j.once(m, by), j.newest(m, by), j.inTurn(m, now, now.effects[i+1:])); err != nil {
			return err
		}
		j.done[m.intent], j.fates[m] = append(j.done[m.intent], by), handled
	}
	for _, m := range j.messages {
		w := now.waiting[m.uuid]
		j.wasAside[m], j.wasUnread[m] = j.wasAside[m] || w.aside(), j.wasUnread[m] || w.unread()
		j.lostPlace[m] = j.lostPlace[m] || w.aside() && !w.unread()
		was := j.before.waiting[m.uuid]
		if j.keptIn[m] == "" && strings.Contains(was.Reason, "has no handler") && w.Lane != "" && w.Lane != was.Lane {
			j.keptIn[m] = cmp.Or(was.Lane, "none")
		}
		j.mayBeDone[m.intent] = j.mayBeDone[m.intent] || w.Letter && w.Class == dedup.ClassIndeterminate
	}
	for _, m := range j.messages[:j.acked] {
		if j.fates[m] == "" || j.fates[m] == visible {
			if j.fates[m] = j.fateOf(m, now); j.fates[m] == "" {
				return &fault{vanished, j.circumstances(m), m.uuid}
			}
		}
	}
	j.before = now
	return nil
}

// sameKeys is false only where the program has accepted that two deployments don't see each other's claims.
func (j *judge) sameKeys(a, b *deployment) bool {
	return !a.differs(b, ofKeys) || !anyHas(j.started, "keys-may-change")
}

func (j *judge) once(m *sent, by *deployment) error {
	if slices.ContainsFunc(j.done[m.intent], func(first *deployment) bool { return j.sameKeys(first, by) }) {
		return &fault{doubled, "an intent has taken effect twice", m.uuid}
	}
	if undoing := j.forestalled[m.intent]; undoing != nil && j.sameKeys(undoing, by) {
		return &fault{doubled, "a forestalled intent has taken effect", m.uuid}
	}
	return nil
}

func (j *judge) newest(m *sent, by *deployment) error {
	sameEntity := func(d *deployment) bool { return d.Has("tenant") == by.Has("tenant") || j.sameKeys(d, by) }
	for _, other := range j.messages {
		if other.supersedes(m.intent) && slices.ContainsFunc(j.done[other.intent], sameEntity) {
			kind := "an older version has followed a newer one"
			if j.mayBeDone[m.intent] {
				kind += ", in a repeated call"
			}
			return &fault{reordered, kind, m.uuid + " after " + other.uuid}
		}
	}
	return nil
}

// inTurn checks that m has passed no earlier message of its key, except those that were put aside.
func (j *judge) inTurn(m *sent, now state, later []effect) error {
	for _, earlier := range j.messages[:m.number-1] {
		is, waits := now.waiting[earlier.uuid]
		follows := slices.ContainsFunc(later, func(one effect) bool { return one.UUID == earlier.uuid })
		if !waits && !follows || earlier.uuid != earlier.id || j.needless(earlier) || !j.shareKey(earlier, m) {
			continue
		}
		switch kind := j.passing(m, earlier, is); {
		case kind == "":
		case j.hasWarned(m, earlier):
			j.warned = true
		default:
			return &fault{reordered, kind, m.uuid + " before " + earlier.uuid}
		}
	}
	return nil
}

// hasWarned reports whether two messages meet one of the two limits of order, and the service has logged that: deployments
// make their ordering keys differently, or one can't compute the Tenant of a type that it lacks.
func (j *judge) hasWarned(a, b *sent) bool {
	lacks := func(d *deployment) bool { return !d.understands(a) || !d.understands(b) }
	return slices.ContainsFunc(j.started, j.started[0].ordersOtherwise) && strings.Contains(j.logged(), `change="the ordering key of`) ||
		anyHas(j.started, "tenant") && slices.ContainsFunc(j.started, lacks) && strings.Contains(j.logged(), "only another deployment can read the ordering key")
}

// passing says what is wrong if m passes earlier, or is "" if it may. is is zero if earlier has run since.
func (j *judge) passing(m, earlier *sent, is waiting) string {
	was, own := j.before.waiting[earlier.uuid], j.before.waiting[m.uuid]
	follows := is == waiting{}
	switch {
	case follows && was.Letter && was.aside() && own.Letter && own.aside() && !j.wasUnread[earlier] && !j.wasUnread[m]:
		return "letters of one key were redriven out of order"
	case follows && was.unread() && was.Lane != "" && was.Lane == own.Lane && !j.lostPlace[earlier] && (j.keptIn[earlier] == "" || j.keptIn[earlier] == j.keptIn[m]):
		return "kept messages of one type have run out of order"
	case j.wasAside[earlier]:
		return ""
	case is.unread() && j.understood(earlier):
		return "a message that a running deployment handles was put aside as invalid, and passed"
	case is.unread(), is.aside() && slices.ContainsFunc(j.running, func(d *deployment) bool { return !d.holdsKeys() }):
		return ""
	case j.started[0].orderedBy(m) == "" && allHave(j.started, "unordered"):
		return "HoldKey has no ordering key, and the log does not say so"
	case own.aside():
		return "a redriven message has passed one that holds its key"
	case slices.ContainsFunc(j.started, j.started[0].ordersOtherwise):
		return "a message has passed another after a change of tags"
	case slices.ContainsFunc(j.started, func(d *deployment) bool { return !d.understands(earlier) || !d.understands(m) }):
		return "a message has passed another, and not every deployment can read both"
	case anyHas(j.started, "no-defer"):
		return "a message has passed another, with NoDefer"
	}
	return "a message has passed another"
}

// shareKey reports whether every deployment has asked for two messages to stay in order. HoldKey without an ordering key
// asks for it too, until the service has said that it has none.
func (j *judge) shareKey(a, b *sent) bool {
	return a.account() == b.account() && !slices.ContainsFunc(j.started, func(d *deployment) bool {
		return d.orderedBy(a) != d.orderedBy(b) || d.orderedBy(a) == "" && (!d.Has("hold") || strings.Contains(j.logged(), "no ordering key"))
	})
}

func (j *judge) understood(m *sent) bool {
	return slices.ContainsFunc(j.running, func(d *deployment) bool { return d.understands(m) })
}

// needless reports whether a message need not run any more.
func (j *judge) needless(m *sent) bool {
	return len(j.done[m.intent]) > 0 || j.removed[m.intent] || j.forestalled[m.intent] != nil || j.superseded(m)
}

func (j *judge) superseded(m *sent) bool {
	return slices.ContainsFunc(j.messages, func(other *sent) bool {
		return other.supersedes(m.intent) && (len(j.done[other.intent]) > 0 || j.mayBeDone[other.intent])
	})
}

// fateOf returns why it is right that a message has had no effect, or "".
func (j *judge) fateOf(m *sent, now state) fate {
	waits := func(other *sent) bool { return other.intent == m.intent && now.waiting[other.uuid] != waiting{} }
	switch {
	case waits(m):
		return visible
	case len(j.done[m.intent]) > 0:
		return duplicate
	case j.removed[m.intent], j.forestalled[m.intent] != nil:
		return removed
	case j.superseded(m):
		return stale
	case j.declared(m):
		return skipped
	case slices.ContainsFunc(j.messages, waits): // it is looked at again when the other has gone
		return visible
	}
	return ""
}

// declared reports whether a message may be skipped: it is another consumer's, or a deployment ignores it, and no newer one
// handles it.
func (j *judge) declared(m *sent) bool {
	for i, d := range j.running {
		overruled := slices.ContainsFunc(j.running[i+1:], func(other *deployment) bool {
			return other.understands(m) && slices.Index(j.started, other) > slices.Index(j.started, d)
		})
		if d.ignores(m) && !overruled {
			return true
		}
	}
	return m.kind() == frozen && anyHas(j.started, "neighbour") && !j.understood(m)
}

// circumstances sorts a message that has vanished by what may have led to that.
func (j *judge) circumstances(m *sent) string {
	ignored := slices.ContainsFunc(j.running, func(d *deployment) bool { return d.ignores(m) })
	lacking := slices.ContainsFunc(j.running, func(d *deployment) bool { return !d.handles(m.kind()) })
	switch _, waited := j.before.waiting[m.uuid]; {
	case m.kind() == changed && anyHas(j.started, "key-is-entity"):
		return "a new version is acked, whose key is its entity"
	case !lacking && !j.understood(m):
		return "a handled type is acked, as " + m.spelling()
	case m.kind() == changed:
		return "a new version is acked"
	case waited:
		return "a message that was waiting is deleted"
	case j.understood(m) && ignored:
		return "an older deployment ignores what a newer one handles"
	case j.understood(m):
		return "a message that a running deployment handles is acked"
	case m.kind() == frozen && anyHas(j.running, "stranger"):
		return "a type that is handled on another topic only is acked"
	}
	return "a type without a handler is acked"
}

// isHeldByMalformed reports whether HoldKey keeps a message behind the letter of one that no deployment has to read, or has a
// handler for. Only dropping that letter ends the wait.
func (j *judge) isHeldByMalformed(w waiting) bool {
	holdsKey := w.keptInLane() || w.unread() && !strings.Contains(w.Reason, "has no handler")
	if w.Letter || !holdsKey || !slices.ContainsFunc(j.started, (*deployment).holdsKeys) {
		return false
	}
	return slices.ContainsFunc(j.messages, func(m *sent) bool {
		holder := j.before.waiting[m.uuid]
		return holder.Letter && holder.Lane == w.Lane && !j.understood(m)
	})
}

// lookAtTheEnd returns a fault if a message still waits, though nothing is wrong with it.
func (j *judge) lookAtTheEnd() error {
	for _, m := range j.messages {
		if w, waits := j.before.waiting[m.uuid]; waits && j.understood(m) && !j.needless(m) && !j.isHeldByMalformed(w) {
			return &fault{stalled, "no redrive runs a sound message, for a letter of class " + string(w.Class), fmt.Sprintf("%s: %+v", m.uuid, w)}
		}
	}
	return nil
}

func (j *judge) count() map[fate]int {
	counted := map[fate]int{}
	for _, one := range j.fates {
		counted[one]++
	}
	return counted
}
