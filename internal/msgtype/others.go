//go:build ignore

package msgtype

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/payload"
)

// noticeWithin is how long a process may take to notice that another one has signed a contract.
const noticeWithin = 2 * time.Second

// peers shows the consumers of a running service what other deployments and other consumers handle.
type peers struct {
	store roles // on connections of its own, since a message that is looked at in advance holds one
	of    []*wired
	// onQueues means that no other consumer gets a copy of a message, so none may be acked for its sake.
	onQueues bool

	mu        sync.Mutex // guards the rest, and is held while contracts are read
	readAt    time.Time
	revisions map[string]int64
	now       time.Time // by which others are judged; see advance
}

// advance lets time pass for the others, up to the store's. After an outage they get the time to give a sign of life too.
func (p *peers) advance(to time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if most := p.now.Add(2 * contract.RenewEvery); !p.now.IsZero() && to.After(most) {
		to = most
	}
	p.now, p.revisions, p.readAt = to, nil, time.Time{}
}

// refresh reads the contracts if they may have changed unnoticed, and reports whether they are known.
func (p *peers) refresh(ctx context.Context) bool {
	asked := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if asked.Sub(p.readAt) < noticeWithin {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, noticeWithin)
	defer cancel()
	began := time.Now()
	all, err := readContracts(ctx, p.store, false)
	if err != nil {
		return false
	}
	if p.revisions == nil || all.unkept != nil || !maps.Equal(all.revisions, p.revisions) {
		p.show(all)
	}
	p.readAt, p.revisions = began, all.revisions
	return true
}

func (p *peers) show(all contracts) {
	for _, one := range p.of {
		if d := one.dispatcher; d != nil {
			d.others.Store(d.othersIn(all, one, p.onQueues, p.now))
		}
	}
}

// others is what a consumer knows of other deployments, and of the other consumers of its topic. It does not change.
type others struct {
	// types are those of its own other deployments, by each of their names.
	types map[string]otherType
	// fingerprints has for each of its own types the other forms that deployments have compared.
	fingerprints map[string][]*kind
	// beside has the types of other consumers, by each of their names.
	beside map[string]string
	// fullNames has for each name of all these types the full names that their programs have stated.
	fullNames map[string][]string
	// severalTypes says who shows that the topic has more than one type: a consumer, or ownProgram. Otherwise it is empty.
	severalTypes string
	// inherited means that it can't defer, and has always acked unknown types.
	inherited bool
}

const ownProgram = "this service"

// typeOf returns what is known of a type with these names. A deployment that runs comes first.
func (o *others) typeOf(names []payload.Name) (other otherType) {
	anyOf(names, func(name string) bool {
		if !other.known || o.types[name].runs {
			other = o.types[name]
		}
		return other.runs
	})
	return other
}

// otherType is a type that another deployment handles, or has handled.
type otherType struct {
	name        string
	known, runs bool
	// moved means that another consumer has taken it over, which counts as if it were in Ignore.
	moved bool
	// expected means that more than a canary has handled it, so that it is meant for this consumer.
	expected bool
	// mayBeNewer means that a running deployment with it may be replacing this one, in a rollout or a rollback.
	mayBeNewer bool
	// ordered means that it has an ordering key of its own. order reads that, or is nil if only its deployment can.
	ordered bool
	order   *kind
}

func (t otherType) readsOrder() bool { return t.order != nil && t.order.order != nil }

// lastSeen returns what was last known, without asking the store.
func (d *dispatcher) lastSeen() *others { return d.others.Load() }

// look returns what is known now. fresh is false if the store has not answered.
func (d *dispatcher) look(ctx context.Context) (_ *others, fresh bool) {
	running := d.scope.of.running.Load()
	fresh = running == nil || running.peers.refresh(ctx)
	return d.lastSeen(), fresh
}

// othersInService returns what the consumer knows without any contract.
func (d *dispatcher) othersInService(own contract.Terms) *others {
	o := &others{types: make(map[string]otherType), fingerprints: make(map[string][]*kind), beside: maps.Clone(d.beside), fullNames: own.FullNames()}
	ignores := slices.ContainsFunc(d.settings.Ignore, func(name string) bool { return name != allOthers })
	if len(d.routes) > 1 || ignores || slices.ContainsFunc(slices.Collect(maps.Values(d.beside)), d.isForOthers) {
		o.severalTypes = ownProgram
	}
	return o
}

// remembered is how long release a31056e4 has known a deployment that has ended.
const remembered = 24 * time.Hour

func (d *dispatcher) othersIn(all contracts, w *wired, onQueue bool, now time.Time) *others {
	o, own := d.othersInService(w.terms), all.of(w.name)
	o.inherited = d.rules == contract.Guessing && !w.defers() && (all.unkept != nil || own.Inherited(w.terms))
	self := own.Find(w.terms)
	for i, one := range own.Deployments {
		if i == self {
			continue
		}
		o.addFingerprints(w, one)
		later := self >= 0 && one.Started > own.Deployments[self].Started
		switch {
		case one.Runs() && one.Topic != "" && one.Topic != w.topic && !onQueue: // it is another region
		case d.isLenient() && !one.MayRun(now) && now.Sub(one.Seen) > remembered:
		default:
			o.addTypes(w, one, self >= 0 && i > self || later, later && !one.Runs())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(all.byName)) {
		for _, one := range all.byName[name].Readers(w.terms, now) {
			// Of a consumer that has never given a sign of life, nobody knows that it was more than a preview.
			if o.severalTypes == "" && len(one.Types) > 1 && (one.MayRun(now) || name != w.name && !one.Seen.IsZero()) {
				o.severalTypes = about(name)
			}
			if name != w.name && !onQueue {
				o.addBeside(one.Terms)
				o.addMoves(w.name, all.byName[name].Took, one.Terms)
			}
		}
	}
	return o
}

func (o *others) addBeside(terms contract.Terms) {
	maps.Copy(o.beside, terms.Handled())
	for name, stated := range terms.FullNames() {
		if _, taken := o.fullNames[name]; !taken {
			o.fullNames[name] = stated
		}
	}
}

// addMoves notes the types that a reader of the topic has taken over from a consumer.
func (o *others) addMoves(from string, took []string, reader contract.Terms) {
	if len(took) == 0 {
		return
	}
	handled := reader.Handled()
	for name, other := range o.types {
		if slices.Contains(took, contract.Move(from, other.name)) && (len(handled) == 0 || handled[name] != "" || handled[other.name] != "") {
			other.moved = true
			o.types[name] = other
		}
	}
}

func (o *others) addTypes(w *wired, one contract.Deployment, mayBeNewer, wasCanary bool) {
	for name, typ := range one.Handled() {
		other, order := o.types[name], one.Types[typ].Order
		other.name, other.known, other.expected = typ, true, other.expected || !wasCanary
		if one.Runs() && (mayBeNewer || !one.Stopped) { // nothing is left to one that is being replaced
			other.runs, other.mayBeNewer = true, other.mayBeNewer || mayBeNewer
		}
		if one.Runs() || !other.runs {
			other.ordered, other.order = order.From != "", w.kindOf(order)
		}
		o.types[name] = other
	}
}

func (o *others) addFingerprints(w *wired, one contract.Deployment) {
	for name, typ := range w.terms.Types {
		if same := one.Types[name].Same; !same.Equal(typ.Same) && same.Shape != nil {
			same.Shape = new(w.dispatcher.byName[name].plan.Renamed(*same.Shape))
			if k := w.kindOf(same); k != nil && !slices.ContainsFunc(o.fingerprints[name], func(has *kind) bool { return has.of == k.of }) {
				o.fingerprints[name] = append(o.fingerprints[name], k)
			}
		}
	}
}

// kindOf returns a type with the tagged fields of another deployment's, or nil if this program can't read them.
func (w *wired) kindOf(source contract.Source) *kind {
	if built := w.leaves.Build(source.Public()); built != nil {
		return w.dispatcher.reader(newKind(built, nil))
	}
	return nil
}
