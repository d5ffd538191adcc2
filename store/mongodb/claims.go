package mongodb

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

const (
	// maxBatch keeps a transaction small for the server's cache.
	maxBatch = 1000
	// pollEvery is how often a claim that waits is tried.
	pollEvery = 10 * time.Millisecond
)

// claimDoc is a claim of the transactional path. It is inserted first, so any rival conflicts at once.
type claimDoc struct {
	ID          id      `bson:"_id"`
	Scope       text    `bson:"scope"`
	Consumer    string  `bson:"consumer"`
	Shadow      bool    `bson:"shadow,omitempty"`
	At          instant `bson:"at"`
	Fingerprint []byte  `bson:"fingerprint,omitempty"`
	Timed       bool    `bson:"timed,omitempty"`
	Failed      bool    `bson:"failed,omitempty"`
	// Undone counts the compensations that rely on its failure.
	Undone int `bson:"undone,omitempty"`
}

func (s *Store) claimDocOf(claim store.Claim) claimDoc {
	return claimDoc{
		ID: id(claim.ID), Scope: text(claim.Scope), Consumer: claim.Consumer.Name, Shadow: claim.Consumer.Shadow,
		At: instantOf(s.clock.Now()), Fingerprint: claim.Fingerprint.Bytes(), Timed: !claim.At.IsZero(),
	}
}

// keyOf finds a claim on its shard.
func keyOf(claim store.Claim) m { return m{"_id": id(claim.ID), "scope": text(claim.Scope)} }

func (d claimDoc) key() m { return m{"_id": d.ID, "scope": d.Scope} }

func (d claimDoc) held(now time.Time) *store.Held {
	record := dedup.Record{Status: dedup.Completed, Generation: 1, CompletedAt: rules.Earliest(d.At.time(), now), Fingerprint: fingerprintOf(d.Fingerprint)}
	if d.Failed {
		record.Status, record.Failure = dedup.Failed, dedup.ClassPermanent
	}
	return &store.Held{Record: record, Now: now}
}

func fingerprintOf(stored []byte) dedup.Fingerprint {
	fingerprint, _ := dedup.FingerprintFrom(stored) // it was made from one
	return fingerprint
}

func (s *Store) inFlight() *store.Held {
	return &store.Held{Record: dedup.InFlight(), Now: s.clock.Now()}
}

// admit checks a claim, and registers its consumer.
func (s *Store) admit(ctx context.Context, claim store.Claim) error {
	if err := s.ready(ctx); err != nil {
		return failed("claim", err)
	}
	if err := rules.CheckClaim(claim, s.clock.Now()); err != nil {
		return err
	}
	return s.register(ctx, claim.Consumer)
}

// unit is a transaction with one claim.
type unit struct{ *work }

func (u unit) Context(parent context.Context) context.Context { return u.work.Context(parent, 0) }

// Used reports whether the handler has passed its context to the driver or the store; see [store.Tracking].
func (u unit) Used() bool { return u.members[0].used.Load() }

// Begin opens a transaction and takes the claim in it; see [store.Inbox].
func (s *Store) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	if err := s.admit(ctx, claim); err != nil {
		return nil, nil, err
	}
	for until := time.Now().Add(claim.Wait); ; {
		w, held, err := s.take(ctx, []store.Claim{claim})
		switch {
		case err != nil:
			return nil, nil, failed("claim", err)
		case w != nil:
			return unit{w}, nil, nil
		case held[0].Record.Status == dedup.Processing && time.Now().Before(until) && deadline.Sleep(ctx, pollEvery):
			continue
		case !claim.Consumer.Shadow:
			return nil, held[0], nil
		}
		err = s.inTurn(ctx, func() (err error) {
			w, err = s.enter(ctx, claim.IdleTimeout, func(ctx context.Context, w *work) error { return w.lockEarly(ctx, claim.ID) })
			return err
		})
		if err != nil {
			return nil, nil, failed("claim", err)
		}
		w.lend(claim.ID).claim, w.scope = claim, claim.Scope
		return unit{w}, held[0], nil
	}
}

// MaxBatch returns 1000; see [store.Batches].
func (*Store) MaxBatch() int { return maxBatch }

// BeginBatch opens a transaction and takes the claims that are free; see [store.Batches].
func (s *Store) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	if err := s.ready(ctx); err != nil || len(claims) == 0 {
		return nil, nil, failed("claim", err)
	}
	if err := rules.CheckBatch(claims, s.clock.Now()); err != nil {
		return nil, nil, err
	}
	if err := s.register(ctx, claims[0].Consumer); err != nil {
		return nil, nil, err
	}
	w, held, err := s.take(ctx, claims)
	if w == nil || err != nil {
		return nil, held, failed("claim", err)
	}
	return w, held, nil
}

// take returns a transaction with the claims that are free, or nil if none is. A claim that exists or is in flight aborts
// the transaction, so the others are tried again in a new one.
func (s *Store) take(ctx context.Context, claims []store.Claim) (w *work, held []*store.Held, err error) {
	held = make([]*store.Held, len(claims))
	names := rules.Mapped(claims, func(claim store.Claim) dedup.ClaimID { return claim.ID })
	err = s.inTurn(ctx, func() (err error) {
		for slices.Contains(held, nil) {
			var refusal error
			w, err = s.enter(ctx, claims[0].IdleTimeout, func(ctx context.Context, w *work) error {
				if err := w.lockEarly(ctx, names...); err != nil {
					return err
				}
				if refusal = w.insertClaims(ctx, claims, held); refusal != nil {
					return refusal
				}
				return w.askTurns(ctx)
			})
			if !hasCode(refusal, codeWriteConflict, codeDuplicateKey) {
				return err
			}
			if err := s.findHeld(ctx, claims, held); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return w, held, nil
}

func (w *work) insertClaims(ctx context.Context, claims []store.Claim, held []*store.Held) error {
	docs := make([]claimDoc, 0, len(claims))
	for number, claim := range claims {
		one := w.lend(claim.ID)
		if one.claim, one.taken = claim, held[number] == nil; one.taken {
			docs = append(docs, w.s.claimDocOf(claim))
		}
	}
	w.scope = string(docs[0].Scope)
	return only(w.s.c.claims.InsertMany(ctx, docs))
}

// findHeld fills in the claims that have refused an insert.
//
// Invariant: a claim counts as held only if a majority has it. A duplicate key is no proof, since a failover can undo what
// only the primary had, and the duplicate would have been acked.
func (s *Store) findHeld(ctx context.Context, claims []store.Claim, held []*store.Held) error {
	var open []int
	var ids []id
	var scopes []text
	for number, claim := range claims {
		if held[number] == nil {
			open, ids, scopes = append(open, number), append(ids, id(claim.ID)), append(scopes, text(claim.Scope))
		}
	}
	filter := m{"_id": in(ids)}
	if s.server.Load().sharded {
		filter["scope"] = in(scopes)
	}
	found := false
	err := s.outside(ctx, func(ctx context.Context) error {
		return findEach(ctx, s.c.claims, filter, options.Find().SetBatchSize(maxBatch+1), func(one claimDoc) bool {
			held[open[slices.Index(ids, one.ID)]], found = one.held(s.clock.Now()), true
			return true
		})
	})
	if found || err != nil {
		return err
	}
	return s.findInFlight(ctx, claims, held, open)
}

// findInFlight is given claims of which at least one was refused. The server does not say which, so it tries halves.
func (s *Store) findInFlight(ctx context.Context, claims []store.Claim, held []*store.Held, among []int) error {
	if len(among) == 1 {
		held[among[0]] = s.inFlight()
		return nil
	}
	for _, half := range [][]int{among[:len(among)/2], among[len(among)/2:]} {
		free, err := s.areFree(ctx, rules.Mapped(half, func(number int) store.Claim { return claims[number] })...)
		if !free && err == nil {
			err = s.findInFlight(ctx, claims, held, half)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// areFree tries claims in a transaction that it rolls back.
func (s *Store) areFree(ctx context.Context, claims ...store.Claim) (bool, error) {
	trial, err := s.enter(ctx, 0, func(ctx context.Context, _ *work) error {
		return only(s.c.claims.InsertMany(ctx, rules.Mapped(claims, s.claimDocOf)))
	})
	if hasCode(err, codeWriteConflict, codeDuplicateKey) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, trial.Rollback(ctx)
}

// Context returns parent with the transaction in it; see [store.Batch].
func (w *work) Context(parent context.Context, claim int) context.Context {
	return w.members[claim].context(parent)
}

// Done closes the transaction to a handler; see [store.Batch]. A statement that failed shows only at the next one.
func (w *work) Done(claim int) (last bool, err error) {
	w.members[claim].done = true
	w.members[claim].closed.Store(true)
	return false, w.obstacle()
}

// Drop gives a claim back; see [store.Batch].
func (w *work) Drop(claim int) { w.members[claim].dropped = true }

// finishClaims deletes the claims that were dropped, and applies the versions of the others.
func (w *work) finishClaims(ctx context.Context) error {
	var dropped []m
	var raised []mongo.WriteModel
	for _, one := range w.members {
		switch {
		case one.dropped:
			if dropped = append(dropped, rules.Mapped(one.also, keyOf)...); one.taken {
				dropped = append(dropped, keyOf(one.claim))
			}
		case one.taken && one.claim.Entity != [16]byte{}:
			raised = append(raised, raising(one.claim.Consumer, one.claim.Entity, one.claim.Version))
		}
	}
	if _, err := deleteEach(ctx, w.s.c.claims, dropped); err != nil {
		return err
	}
	return only(writeAll(ctx, w.s.c.versions, raised))
}

// ClaimAlso takes a further claim in the transaction of ctx; see [store.Inbox]. One that was committed after that
// transaction began is reported as in flight, since the handler might not see its effect.
func (s *Store) ClaimAlso(ctx context.Context, claim store.Claim) (*store.Held, error) {
	h, err := s.memberOf(ctx)
	if err == nil {
		err = s.admit(ctx, claim)
	}
	switch {
	case err != nil:
		return nil, err
	case claim.ID == h.claim.ID:
		return nil, store.ErrOwnClaim
	}
	if held, has := h.findInside(claim.ID); has {
		return held, nil
	}
	held, err := h.claimAlso(h.in(ctx), claim)
	if err != nil {
		return nil, h.doom(h.blamed("claim", err))
	}
	return held, nil
}

// PeekClaim reads a claim beside the transaction that ctx carries; see [store.Lifecycle].
func (s *Store) PeekClaim(ctx context.Context, claim store.Claim) (held *store.Held, forgotten time.Time, err error) {
	if _, err := s.memberOf(ctx); err != nil {
		return nil, forgotten, err
	}
	err = s.do(ctx, "read claim", func(ctx context.Context) error {
		found, err := findOne[claimDoc](ctx, s.c.claims, keyOf(claim))
		if found != nil {
			held = found.held(s.clock.Now())
		}
		if found != nil || err != nil {
			return err
		}
		waiting, err := countUpTo(ctx, s.c.deferred, m{"claim": id(claim.ID)}, 1)
		if waiting > 0 {
			held = s.inFlight()
		}
		return err
	})
	if held == nil && err == nil {
		forgotten, err = s.Forgotten(ctx, claim.Consumer)
	}
	return held, forgotten, err
}

// findInside looks among the claims that the transaction has.
func (h *member) findInside(claim dedup.ClaimID) (held *store.Held, has bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, other := range h.members {
		at := slices.IndexFunc(other.also, func(one store.Claim) bool { return one.ID == claim })
		switch own := other.taken && other.claim.ID == claim; {
		case at >= 0 && other == h:
			return nil, true
		case at >= 0:
			return h.s.claimDocOf(other.also[at]).held(h.s.clock.Now()), true
		case own && other.done:
			return h.s.claimDocOf(other.claim).held(h.s.clock.Now()), true
		case own:
			return h.s.inFlight(), true
		}
	}
	return nil, false
}

func (h *member) claimAlso(ctx context.Context, claim store.Claim) (*store.Held, error) {
	s := h.s
	found, err := h.findBefore(ctx, claim)
	switch {
	case err != nil:
		return nil, err
	case found != nil && found.Failed: // from now on a redrive conflicts
		marked, err := s.c.claims.UpdateOne(ctx, m{"_id": found.ID, "scope": found.Scope, "at": found.At}, m{"$inc": m{"undone": 1}})
		if err == nil && marked.MatchedCount == 0 {
			err = store.ErrConflict
		}
		return found.held(s.clock.Now()), err
	case found != nil:
		return found.held(s.clock.Now()), nil
	}
	// A refused insert would abort the handler's transaction.
	if free, err := s.areFree(ctx, claim); !free {
		return s.inFlight(), err
	}
	if _, err := s.c.claims.InsertOne(ctx, s.claimDocOf(claim)); hasCode(err, codeDuplicateKey) {
		return nil, store.ErrConflict
	} else if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.also = append(h.also, claim)
	return nil, nil
}

// findBefore returns a claim whose effect the transaction sees, or nil. It reads each shard at another time, so on a
// cluster that is certain only of a claim from before it began.
func (w *work) findBefore(ctx context.Context, claim store.Claim) (*claimDoc, error) {
	if !w.s.server.Load().sharded {
		return findOne[claimDoc](ctx, w.s.c.claims, m{"_id": id(claim.ID)})
	}
	found, err := findAllBefore[claimDoc](ctx, w, w.s.c.claims, keyOf(claim), 1)
	if len(found) == 0 {
		return nil, err
	}
	return &found[0], err
}

// attemptDoc counts the failed runs of a claim.
type attemptDoc struct {
	ID       id  `bson:"_id"`
	Attempts int `bson:"attempts"`
}

// Fail counts a failed run, and dead-letters the message after the last one; see [store.Inbox].
func (s *Store) Fail(ctx context.Context, failure store.Failure) (settled store.Settlement, err error) {
	claim := failure.Claim
	if err := rules.CheckFailure(failure); err != nil {
		return settled, err
	}
	if err := s.admit(ctx, claim); err != nil {
		return settled, err
	}
	err = s.do(ctx, "record failure", func(ctx context.Context) error {
		count := m{"$inc": m{"attempts": 1}, "$set": m{"consumer": claim.Consumer.Name, "at": instantOf(s.clock.Now())}}
		var counted attemptDoc
		err := s.c.attempts.FindOneAndUpdate(ctx, m{"_id": id(claim.ID)}, count, options.FindOneAndUpdate().SetUpsert(true).SetReturnDocument(options.After)).Decode(&counted)
		settled.Attempts = counted.Attempts
		return err
	})
	letter, final := rules.LetterAfter(failure, settled.Attempts)
	if err != nil || !final {
		return settled, err
	}
	errTaken := errors.New("claim is taken")
	err = s.transact(ctx, "record failure", func(ctx context.Context, w *work) error {
		doc := s.claimDocOf(claim)
		doc.Failed = true
		if _, err := s.c.claims.InsertOne(ctx, doc); hasCode(err, codeWriteConflict, codeDuplicateKey) {
			return errTaken
		} else if err != nil {
			return err
		}
		return w.storeLetter(ctx, letter)
	})
	if settled.Buried = err == nil; !errors.Is(err, errTaken) {
		return settled, err
	}
	held := []*store.Held{nil}
	err = s.findHeld(ctx, []store.Claim{claim}, held)
	settled.Held = held[0]
	return settled, failed("record failure", err)
}
