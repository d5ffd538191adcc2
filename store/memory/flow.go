package memory

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var (
	_ store.Deferring = (*Store)(nil)
	_ store.Versioned = (*Store)(nil)
	_ store.Marking   = (*Store)(nil)
	_ store.Drops     = (*Store)(nil)
	_ store.Turns     = (*unit)(nil)
	_ store.Turns     = (*batch)(nil)
)

// flow is what lets keys pass each other. The store's mutex guards it.
type flow struct {
	lanes    map[[16]byte][]*deferred
	tended   map[source]time.Time
	versions map[[16]byte]int64
	entities map[[16]byte]chan struct{} // those that a unit has locked; closed when it ends
	runs     map[dedup.ClaimID]run

	consumers map[[16]byte]string // by entity
	callers   map[[16]byte]string // by entity
	stale     map[[16]byte]store.StaleEntity
}

func newFlow() flow {
	return flow{
		lanes: make(map[[16]byte][]*deferred), tended: make(map[source]time.Time), versions: make(map[[16]byte]int64),
		entities: make(map[[16]byte]chan struct{}), runs: make(map[dedup.ClaimID]run),
		consumers: make(map[[16]byte]string), callers: make(map[[16]byte]string), stale: make(map[[16]byte]store.StaleEntity),
	}
}

type source struct{ consumer, topic string }

// deferred is a message in its lane. Its Lease is zero unless it is taken.
type deferred struct {
	store.Due
	number int64     // in the order of deferral
	due    time.Time // counts only for the first of a lane
	letter [16]byte  // for which it holds the lane
}

// put returns the stored message, which it appends to its lane if it is new.
func (s *Store) put(message store.Deferred, delay time.Duration) *deferred {
	lane := s.flow.lanes[message.Lane]
	if at := slices.IndexFunc(lane, func(one *deferred) bool { return one.ID == message.ID }); at >= 0 {
		return lane[at]
	}
	now := s.clock.now()
	s.sequence++
	s.watches.wake()
	added := &deferred{number: s.sequence, Due: store.Due{Deferred: copyDeferred(message), At: now}, due: now.Add(delay)}
	s.flow.lanes[message.Lane] = append(lane, added)
	return added
}

func copyDeferred(message store.Deferred) store.Deferred {
	message.Metadata, message.Payload, message.Place = maps.Clone(message.Metadata), bytes.Clone(message.Payload), bytes.Clone(message.Place)
	return message
}

// remove deletes the chosen messages of a lane, and makes a new first one due.
func (s *Store) remove(lane [16]byte, chosen func(*deferred) bool) {
	all := s.flow.lanes[lane]
	if len(all) == 0 {
		return
	}
	first := all[0]
	if all = slices.DeleteFunc(all, chosen); len(all) == 0 {
		delete(s.flow.lanes, lane)
		return
	}
	if s.flow.lanes[lane] = all; all[0] != first {
		all[0].due = s.clock.now()
	}
}

// eachDeferred calls see for all deferred messages, of which it may remove those of the same lane.
func (s *Store) eachDeferred(see func(*deferred)) {
	for _, lane := range s.flow.lanes {
		for _, one := range slices.Clone(lane) {
			see(one)
		}
	}
}

// Defer stores a message at the end of its lane; see [store.Deferring].
func (s *Store) Defer(_ context.Context, message store.Deferred, delay time.Duration) (first bool, err error) {
	return s.deferAll([]store.Deferred{message}, delay)
}

// DeferAll stores several messages; see [store.BatchDeferring].
func (s *Store) DeferAll(_ context.Context, messages []store.Deferred) (due bool, err error) {
	return s.deferAll(messages, 0)
}

func (s *Store) deferAll(messages []store.Deferred, delay time.Duration) (due bool, err error) {
	if err := errors.Join(rules.Mapped(messages, store.Deferred.Validate)...); err != nil {
		return false, fmt.Errorf("defer message: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, message := range messages {
		s.watched.meet(message.Consumer, s.clock.now())
		stored := s.put(message, delay)
		due = due || stored == s.flow.lanes[message.Lane][0] && stored.letter == [16]byte{}
	}
	return due, nil
}

// TakeDeferred takes messages that are due; see [store.Deferring].
func (s *Store) TakeDeferred(ctx context.Context, of store.Retrier, limit int, lease time.Duration) (taken []store.Due, next time.Duration, err error) {
	if limit < 1 || lease <= 0 {
		return nil, 0, fmt.Errorf("take deferred messages: limit, lease: %d, %v: one is not positive", limit, lease)
	}
	distrusted, _ := s.Distrusted(ctx, of.Consumer) // never fails
	s.mu.Lock()
	defer s.mu.Unlock()
	var firsts []*deferred
	for _, lane := range s.flow.lanes {
		if one := lane[0]; one.Consumer.Name == of.Consumer.Name && one.Topic == of.Topic && one.letter == [16]byte{} {
			firsts = append(firsts, one)
		}
	}
	slices.SortFunc(firsts, func(a, b *deferred) int { return cmp.Or(a.due.Compare(b.due), cmp.Compare(a.number, b.number)) })
	now := s.clock.now()
	for _, one := range firsts {
		if len(taken) == limit || one.due.After(now) {
			return taken, min(max(one.due.Sub(now), 0), lease), nil
		}
		one.Again, one.due = one.Lease != [16]byte{}, now.Add(lease)
		_, _ = rand.Read(one.Lease[:]) // never fails
		given := one.Due
		given.Deferred = copyDeferred(given.Deferred)
		given.Consumer = of.Consumer
		if given.Stamp.IsZero() && distrusted.After(given.At) {
			given.Stamp = given.At
		}
		taken = append(taken, given)
	}
	return taken, lease, nil
}

func (d *deferred) isLeasedAs(message store.Due) bool {
	return d.ID == message.ID && d.Lease == message.Lease && d.Lease != [16]byte{}
}

// ReturnDeferred makes a message due again later; see [store.Deferring].
func (s *Store) ReturnDeferred(_ context.Context, message store.Due, delay time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if lane := s.flow.lanes[message.Lane]; len(lane) > 0 && lane[0].isLeasedAs(message) {
		if lane[0].Lease, lane[0].due = [16]byte{}, s.clock.now().Add(delay); message.Amended {
			lane[0].Metadata = maps.Clone(message.Metadata)
		}
	}
	return nil
}

// FinishDeferred deletes a message; see [store.Deferring].
func (s *Store) FinishDeferred(_ context.Context, message store.Due) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(message.Lane, func(one *deferred) bool { return one.isLeasedAs(message) })
	return nil
}

// TendDeferred notes a retrier, frees lanes and counts; see [store.Deferring].
func (s *Store) TendDeferred(_ context.Context, of store.Retrier, every time.Duration, most int) (count int, err error) {
	s.watched.meet(of.Consumer, s.clock.now())
	s.mu.Lock()
	defer s.mu.Unlock()
	now, from := s.clock.now(), source{of.Consumer.Name, of.Topic}
	due := now.Sub(s.flow.tended[from]).Abs() >= every
	if due {
		s.flow.tended[from] = now
	}
	s.eachDeferred(func(one *deferred) {
		if one.Consumer.Name != of.Consumer.Name {
			return
		}
		if !one.ClaimID.IsZero() {
			count++
		}
		if due && one.Topic == of.Topic && s.isResolved(s.letters[one.letter]) {
			s.remove(one.Lane, func(other *deferred) bool { return other == one })
		}
	})
	return min(count, most), nil
}

// isResolved reports whether a letter, which may be nil, is about an unknown outcome that is known by now.
func (s *Store) isResolved(letter *store.StoredLetter) bool {
	if letter == nil || letter.Class != dedup.ClassIndeterminate {
		return false
	}
	record := s.records[letter.ClaimID]
	return record != nil && record.Status.Terminal() && record.Failure != dedup.ClassIndeterminate
}

// dropDeferred deletes a message for an operator; see wasDropped.
func (s *Store) dropDeferred(message *deferred, who, why string) {
	s.remove(message.Lane, func(other *deferred) bool { return other == message })
	s.noteRepair(store.TrailEntry{Consumer: message.Consumer.Name, ClaimID: message.ClaimID, Verb: store.VerbDrop, Who: who, Why: why})
}

// holdLane makes the message of a letter hold its lane.
func (s *Store) holdLane(letter store.DeadLetter) {
	held := s.put(*letter.Holds, 0)
	held.letter, held.Lease = letter.ID(), [16]byte{}
}

// freeLanes deletes the messages with which a letter holds lanes.
func (s *Store) freeLanes(letter [16]byte) {
	for lane := range s.flow.lanes {
		s.remove(lane, func(one *deferred) bool { return one.letter == letter })
	}
}

// heldBy returns the messages with which a letter holds lanes.
func (s *Store) heldBy(letter [16]byte) (held []*deferred) {
	s.eachDeferred(func(one *deferred) {
		if one.letter == letter {
			held = append(held, one)
		}
	})
	return held
}

// goesDeferred reports whether the redrive of a letter publishes nothing.
func (s *Store) goesDeferred(letter *store.StoredLetter) bool {
	s.watched.mu.Lock()
	defer s.watched.mu.Unlock()
	reported := rules.Consumer{Consumer: letter.Consumer}.State(s.watched.reports[rules.NameOf(letter.Consumer)]).SeenAt
	tended := s.flow.tended[source{letter.Consumer.Name, letter.Topic}]
	return len(s.heldBy(letter.ID)) > 0 || !letter.Consumer.Shadow && rules.StillTended(tended, reported)
}

// redriveDeferred gives a letter to its own consumer.
func (s *Store) redriveDeferred(letter *store.StoredLetter) {
	all := s.heldBy(letter.ID)
	if len(all) == 0 {
		all = append(all, s.put(letter.AsDeferred(), 0))
	}
	now := s.clock.now()
	for _, one := range all {
		one.letter, one.Lease, one.Redriven, one.Stamp, one.At, one.due = [16]byte{}, [16]byte{}, true, time.Time{}, now, now
	}
}

// isDeferred reports whether a claim has a deferred message.
func (s *Store) isDeferred(id dedup.ClaimID) (is bool) {
	s.eachDeferred(func(one *deferred) { is = is || one.ClaimID == id })
	return is
}

// turnOf answers the questions of a claim.
func (s *Store) turnOf(claim store.Claim) store.Turn {
	asks := claim.Lane != [16]byte{} || claim.Entity != [16]byte{}
	if asks && s.wasDropped(claim.ID) {
		return store.Turn{Stale: true}
	}
	return store.Turn{Behind: len(s.flow.lanes[claim.Lane]) > 0, Stale: s.flow.isStale(claim)}
}

// isStale reports whether a higher version of the claim's entity was applied.
func (f *flow) isStale(claim store.Claim) bool {
	applied, ok := f.versions[claim.Entity]
	return ok && applied > claim.Version
}

// raise applies a version, if there is an entity.
func raise(versions map[[16]byte]int64, entity [16]byte, version int64) {
	if applied, has := versions[entity]; entity != [16]byte{} && (!has || version > applied) {
		versions[entity] = version
	}
}

// apply commits a version, if there is an entity.
func (f *flow) apply(of store.Consumer, entity [16]byte, version int64) {
	if entity != [16]byte{} {
		raise(f.versions, entity, version)
		f.consumers[entity] = of.Name
	}
}

// lockEntities waits until it can lock the entities of all claims for a transaction. The store is locked, also after an
// error, but not in between.
func (s *Store) lockEntities(ctx context.Context, w *work, claims ...store.Claim) error {
	for at := 0; at < len(claims); at++ {
		if other := s.flow.entities[claims[at].Entity]; other != nil {
			s.mu.Unlock()
			select {
			case <-other:
			case <-ctx.Done():
			}
			s.mu.Lock()
			if at = -1; ctx.Err() != nil {
				return fmt.Errorf("claim: %w: %w", store.ErrUnavailable, ctx.Err())
			}
		}
	}
	for _, one := range claims {
		if one.Entity != [16]byte{} && s.flow.entities[one.Entity] == nil {
			s.flow.entities[one.Entity], w.entities = make(chan struct{}), append(w.entities, one.Entity)
		}
	}
	return nil
}

func (s *Store) unlockEntities(w *work) {
	for _, entity := range w.entities {
		close(s.flow.entities[entity])
		delete(s.flow.entities, entity)
	}
	w.entities = nil
}

// lockVersion locks the entity of an ending, if it has one. applied is its version, or the ending's if none was applied.
func (s *Store) lockVersion(ctx context.Context, ending store.Ending) (applied int64, unlock func(), err error) {
	var w work
	s.mu.Lock()
	defer s.mu.Unlock()
	err = s.lockEntities(ctx, &w, store.Claim{Entity: ending.Entity})
	applied, has := s.flow.versions[ending.Entity]
	if !has {
		applied = ending.Version
	}
	return applied, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.unlockEntities(&w)
	}, err
}

// AppliedVersion returns the highest version applied to an entity; see [store.Versioned].
func (s *Store) AppliedVersion(_ context.Context, entity [16]byte) (version int64, has bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	version, has = s.flow.versions[entity]
	return version, has, nil
}

// SwapCaller changes the caller of an entity; see [store.Versioned].
func (s *Store) SwapCaller(_ context.Context, claim store.Claim, former, next string) (caller string, turn store.Turn, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if caller = s.flow.callers[claim.Entity]; caller == "" || caller == former {
		caller, s.flow.callers[claim.Entity] = next, next
	}
	applied, has := s.flow.versions[claim.Entity]
	return caller, store.Turn{Stale: has && applied > claim.Version}, nil
}

// run is the mark of a claim.
type run struct {
	deaths   int
	running  bool
	consumer rules.Name
	at       time.Time
}

// BeginRuns marks claims whose handlers are about to run; see [store.Marking].
func (s *Store) BeginRuns(_ context.Context, consumer store.Consumer, claims []dedup.ClaimID, alone bool) (deaths []int, err error) {
	s.watched.meet(consumer, s.clock.now())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, claim := range claims {
		mark, found := s.flow.runs[claim]
		if mark.running {
			mark.deaths++
		}
		mark.running, mark.consumer, mark.at = alone || !found, rules.NameOf(consumer), s.clock.now()
		s.flow.runs[claim], deaths = mark, append(deaths, mark.deaths)
	}
	return deaths, nil
}

// EndRuns removes the marks of claims; see [store.Marking].
func (s *Store) EndRuns(_ context.Context, claims []dedup.ClaimID) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, claim := range claims {
		delete(s.flow.runs, claim)
	}
	return nil
}

// Dropped returns when a letter was last dropped; see [store.Drops].
func (s *Store) Dropped(_ context.Context, letter [16]byte) (at time.Time, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.trail {
		if one.Letter == letter && one.Verb == store.VerbDrop {
			at = one.At
		}
	}
	return at, nil
}

// RetryDeferred makes deferred messages due now; see [store.DeferralOperator].
func (s *Store) RetryDeferred(_ context.Context, order store.DeferralOrder) (count int64, err error) {
	if err := (store.Order{Who: order.Who, Why: order.Why}).Validate(); err != nil && !order.Dry {
		return 0, fmt.Errorf("retry deferred messages: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	for _, lane := range s.flow.lanes {
		first := lane[0]
		chosen := first.Consumer.Name == order.Consumer && (order.ClaimID.IsZero() || first.ClaimID == order.ClaimID)
		if !chosen || !first.due.After(now) || first.Lease != [16]byte{} || first.letter != [16]byte{} {
			continue
		}
		if count++; !order.Dry {
			first.due = now
		}
	}
	if count > 0 && !order.Dry {
		s.noteRepair(store.TrailEntry{Consumer: order.Consumer, ClaimID: order.ClaimID, Verb: store.VerbRetryDeferred, Who: order.Who, Why: order.Why})
	}
	return count, nil
}
