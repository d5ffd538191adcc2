package mongodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// A record is one document with its calls. A change reads it, applies a rule, and replaces it if its revision is the same.

func (s *Store) loadRecord(ctx context.Context, claim dedup.ClaimID) (*record, error) {
	doc, err := findOne[recordDoc](ctx, s.c.records, m{"_id": id(claim)})
	if doc == nil {
		return nil, err
	}
	return doc.record(), nil
}

func (s *Store) heldOf(r *record) *store.HeldRecord {
	held := r.Held(s.clock.Now())
	held.Answer = rules.Decrypted(s.keys, r.ID, held.Answer)
	return held
}

// replaceRecord returns [store.ErrConflict] if the record has changed since it was read. Outside a transaction it waits
// for one that holds the record.
func (s *Store) replaceRecord(ctx context.Context, r *record) error {
	result, err := s.c.records.ReplaceOne(ctx, m{"_id": id(r.ID), "revision": r.revision}, r.doc(rand.Int64()))
	if err == nil && result.MatchedCount == 0 {
		return store.ErrConflict
	}
	return err
}

// applyToRecord makes one try at a change. A record that is missing is [dedup.ErrLeaseLost].
func (s *Store) applyToRecord(ctx context.Context, claim dedup.ClaimID, rule func(r *record, now time.Time) error) error {
	r, err := s.loadRecord(ctx, claim)
	if err != nil {
		return err
	}
	if r == nil {
		return dedup.ErrLeaseLost
	}
	if err := rule(r, s.clock.Now()); err != nil {
		return err
	}
	return s.replaceRecord(ctx, r)
}

func (s *Store) changeRecord(ctx context.Context, doing string, claim dedup.ClaimID, rule func(r *record, now time.Time) error) error {
	return s.do(ctx, doing, func(ctx context.Context) error {
		return s.inTurn(ctx, func() error { return s.applyToRecord(ctx, claim, rule) })
	})
}

func (s *Store) admitRecord(ctx context.Context, claim store.RecordClaim) error {
	if err := rules.CheckRecordClaim(claim); err != nil {
		return err
	}
	return s.register(ctx, claim.Consumer)
}

// Take records a claim as PROCESSING; see [store.Records].
func (s *Store) Take(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	if err := s.admitRecord(ctx, claim); err != nil {
		return lease, nil, err
	}
	err = s.do(ctx, "take record", func(ctx context.Context) error {
		return s.inTurn(ctx, func() (err error) {
			lease, held, err = s.takeRecord(ctx, claim)
			return err
		})
	})
	return lease, held, err
}

func (s *Store) takeRecord(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	turns, err := s.turnsOf(ctx, []store.Claim{claim.Claim})
	if err != nil {
		return lease, nil, err
	}
	flooded, err := s.isFlooded(ctx, claim)
	if err != nil {
		return lease, nil, err
	}
	turn := turns[0]
	if turn == (store.Turn{}) && !flooded {
		if lease, err = s.insertRecord(ctx, claim); !hasCode(err, codeDuplicateKey) {
			return lease, nil, err
		}
	}
	found, err := s.loadRecord(ctx, claim.ID)
	switch now := s.clock.Now(); {
	case err != nil:
		return lease, nil, err
	case found != nil && found.TakeAgain(claim, now):
		return s.leaseOf(&found.Record, claim, now), nil, s.replaceRecord(ctx, found)
	case found != nil:
		held = s.heldOf(found)
		held.Turn = turn
		return lease, held, nil
	case turn != store.Turn{}:
		return lease, &store.HeldRecord{Turn: turn}, nil
	case flooded:
		return lease, nil, store.ErrFlooded
	}
	return lease, nil, store.ErrConflict // it was swept meanwhile, or no majority has it yet
}

func (s *Store) insertRecord(ctx context.Context, claim store.RecordClaim) (store.RecordLease, error) {
	now := s.clock.Now()
	begun, err := rules.NewRecord(claim, now)
	if err == nil {
		_, err = s.c.records.InsertOne(ctx, (&record{Record: begun}).doc(rand.Int64()))
	}
	if err != nil {
		return store.RecordLease{}, err
	}
	s.countKey(ctx, claim, now)
	return s.leaseOf(&begun, claim, now), nil
}

func (s *Store) leaseOf(r *rules.Record, claim store.RecordClaim, now time.Time) store.RecordLease {
	lease := r.Lease(claim, now)
	lease.Namespace = s.namespace()
	return lease
}

// countKey counts a new key of a scope. Its record is there already, so a count that fails is left out.
func (s *Store) countKey(ctx context.Context, claim store.RecordClaim, now time.Time) {
	if claim.NewKeys > 0 {
		_, _ = s.c.scopes.UpdateOne(ctx, m{"_id": scopeOf(claim, now).ID}, m{"$inc": m{"keys": 1}, "$setOnInsert": scopeOf(claim, now)}, upsert())
	}
}

// scopeDoc counts the new keys of a scope in one minute.
type scopeDoc struct {
	ID       id      `bson:"_id"`
	Consumer string  `bson:"consumer"`
	Shadow   bool    `bson:"shadow,omitempty"`
	Scope    text    `bson:"scope"`
	Minute   instant `bson:"at"`
	Keys     int     `bson:"keys,omitempty"`
}

func scopeOf(claim store.RecordClaim, now time.Time) scopeDoc {
	scope, _ := claim.KeptKey()
	minute := instantOf(now.Truncate(time.Minute))
	return scopeDoc{
		ID:       digest(claim.Consumer.Name, fmt.Sprint(claim.Consumer.Shadow, minute), scope),
		Consumer: claim.Consumer.Name, Shadow: claim.Consumer.Shadow, Scope: text(scope), Minute: minute,
	}
}

func (s *Store) isFlooded(ctx context.Context, claim store.RecordClaim) (bool, error) {
	if claim.NewKeys == 0 {
		return false, nil
	}
	count, err := findOne[scopeDoc](ctx, s.c.scopes, m{"_id": scopeOf(claim, s.clock.Now()).ID})
	return count != nil && count.Keys >= claim.NewKeys, err
}

// BusiestScopes returns the scopes with the most new keys; see [store.Watched].
func (s *Store) BusiestScopes(ctx context.Context, limit int) (busy []store.BusyScope, err error) {
	if err := rules.CheckLimit("list scopes", limit); err != nil {
		return nil, err
	}
	err = s.do(ctx, "list scopes", func(ctx context.Context) error {
		latest, err := aggregate[scopeDoc](ctx, s.c.scopes,
			m{"$match": m{"shadow": flag(false), "at": m{"$gt": instantOf(s.clock.Now().Add(-time.Hour))}}},
			m{"$group": m{"_id": []string{"$consumer", "$scope"}, "last": m{"$bottom": m{"sortBy": by("at"), "output": "$$ROOT"}}}},
			m{"$replaceWith": "$last"}, m{"$sort": by("-keys", "consumer", "scope")}, m{"$limit": limit})
		busy = rules.Mapped(latest, func(one scopeDoc) store.BusyScope {
			return store.BusyScope{Consumer: one.Consumer, Scope: string(one.Scope), Keys: one.Keys}
		})
		return err
	})
	return busy, err
}

// Reclaim takes over a lease that has run out; see [store.Records].
func (s *Store) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(r *record, now time.Time) error { return r.TakeOver(claim, seen, now) })
}

// Renew opens the next generation; see [store.Records].
func (s *Store) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(r *record, now time.Time) error { return r.NextGeneration(claim, seen, now) })
}

func (s *Store) retake(ctx context.Context, claim store.RecordClaim, rule func(*record, time.Time) error) (lease store.RecordLease, err error) {
	if err := s.admitRecord(ctx, claim); err != nil {
		return lease, err
	}
	err = s.changeRecord(ctx, "take record over", claim.ID, func(r *record, now time.Time) error {
		err := rule(r, now)
		lease = s.leaseOf(&r.Record, claim, now)
		return err
	})
	if err != nil {
		return store.RecordLease{}, err
	}
	return lease, nil
}

// Extend moves the end of the lease; see [store.Records].
func (s *Store) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	return s.changeRecord(ctx, "extend lease", lease.ClaimID, func(r *record, now time.Time) error { return r.Prolong(lease, length, now) })
}

// ReleaseRecord releases the lease; see [store.Records].
func (s *Store) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return s.changeRecord(ctx, "release record", lease.ClaimID, func(r *record, now time.Time) error { return r.EndRun(lease, ended, now) })
}

// SettleRecord makes a record terminal, together with what write does; see [store.Records]. After [store.ErrConflict], or
// a conflict that write returns, call it again.
func (s *Store) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	var err error
	ending.Answer, err = rules.Encrypted(s.keys, lease.ClaimID, ending.Answer)
	if err = cmp.Or(ending.Validate(lease.Consumer), err); err != nil {
		return fmt.Errorf("settle: %w", err)
	}
	settle := func(r *record, now time.Time) error { return r.Settle(lease, ending, now) }
	if write == nil && ending.Letter == nil && ending.Who == "" && !rules.Raises(ending) {
		return s.changeRecord(ctx, "save record", lease.ClaimID, settle)
	}
	var applied int64
	return s.changeWith(ctx, lease, settle, rules.UnlessStale(ending, &applied, write), func(ctx context.Context, w *work, r *record) (err error) {
		if rules.Raises(ending) {
			applied, err = s.raise(ctx, lease.Consumer, ending)
		}
		if err == nil && ending.Letter != nil {
			err = w.storeLetter(ctx, *ending.Letter)
		}
		if err == nil && ending.Who != "" {
			err = s.note(ctx, r.entry(ending.Verb(), ending.Who, ending.Why))
		}
		return err
	})
}

// changeWith changes a record in one transaction with more and write. All of the store's own writes come first, so that it
// can repeat them after a conflict.
func (s *Store) changeWith(ctx context.Context, of store.RecordLease, rule func(*record, time.Time) error, write func(context.Context) error, more func(context.Context, *work, *record) error) error {
	var w *work
	err := s.ready(ctx)
	if err == nil {
		err = s.inTurn(ctx, func() (err error) {
			w, err = s.enter(ctx, of.IdleTimeout, func(ctx context.Context, w *work) error {
				if write != nil {
					if err := w.lockEarly(ctx, of.ClaimID); err != nil {
						return err
					}
				}
				var changed *record
				err := s.applyToRecord(ctx, of.ClaimID, func(r *record, now time.Time) error {
					changed, w.scope = r, r.Key.Scope
					return rule(r, now)
				})
				if err != nil {
					return err
				}
				return more(ctx, w, changed)
			})
			return err
		})
	}
	if err != nil {
		return failed("save record", err)
	}
	if write == nil {
		return w.Commit(ctx)
	}
	return w.lend(dedup.GenerationID(of.ClaimID, of.Generation)).runAndCommit(ctx, write)
}

// runAndCommit ends the transaction, also if run panics.
func (h *member) runAndCommit(ctx context.Context, run func(context.Context) error) error {
	defer h.Rollback(ctx) //nolint:errcheck // it never fails
	inside, end := context.WithCancel(ctx)
	defer end()
	err := run(h.context(inside))
	if err == nil {
		return h.Commit(ctx)
	}
	switch fault := h.Fault(ctx, err); {
	case errors.Is(fault, store.ErrConflict) && errors.Is(err, store.ErrAborted) && dedup.ClassOf(err) != dedup.ClassPermanent:
		return fmt.Errorf("%w: %s", fault, err.Error()) // wrapped, what has only followed from the conflict would count
	case fault != nil && !errors.Is(err, fault):
		return errors.Join(err, fault)
	}
	return err
}

// Find returns the record of a claim; see [store.Records].
func (s *Store) Find(ctx context.Context, claim dedup.ClaimID, scope string) (held *store.HeldRecord, err error) {
	if claim.IsZero() {
		return nil, errors.New("find record: ID: missing")
	}
	filter := m{"_id": id(claim)}
	if scope != "" {
		filter["scope"] = text(scope)
	}
	err = s.do(ctx, "find record", func(ctx context.Context) error {
		doc, err := findOne[recordDoc](ctx, s.c.records, filter)
		if doc != nil {
			held = s.heldOf(doc.record())
		}
		return err
	})
	return held, err
}

// OpenCall records a call before it is made; see [store.ProviderCalls].
func (s *Store) OpenCall(ctx context.Context, lease store.RecordLease, call provider.Call) (key string, err error) {
	if err := call.Validate(); err != nil {
		return "", fmt.Errorf("note call: %w", err)
	}
	err = s.changeRecord(ctx, "save call", lease.ClaimID, func(r *record, now time.Time) (err error) {
		r.calls, key, err = r.calls.Open(&r.Record, lease, call, now)
		return err
	})
	if err != nil {
		return "", err
	}
	return key, nil
}

// CloseCall records a call's outcome; see [store.ProviderCalls].
func (s *Store) CloseCall(ctx context.Context, lease store.RecordLease, call provider.Call, outcome provider.Outcome) error {
	err := s.changeRecord(ctx, "save call", lease.ClaimID, func(r *record, _ time.Time) error {
		r.calls = r.calls.Close(&r.Record, lease, call, outcome)
		return nil
	})
	if errors.Is(err, dedup.ErrLeaseLost) { // the record is gone
		return nil
	}
	return err
}

// DismissCalls records that no call had an effect; see [store.ProviderCalls].
func (s *Store) DismissCalls(ctx context.Context, lease store.RecordLease, who, why string) error {
	if err := rules.CheckAuthor("dismiss calls", who, why); err != nil {
		return err
	}
	dismiss := func(r *record, _ time.Time) error {
		r.calls = r.calls.Dismiss(lease.Generation)
		return r.CheckOwner(lease)
	}
	return s.changeWith(ctx, lease, dismiss, nil, func(ctx context.Context, _ *work, r *record) error {
		return s.note(ctx, r.entry(store.ResolveReopened, who, why))
	})
}

// Calls returns the calls of a claim; see [store.ProviderCalls].
func (s *Store) Calls(ctx context.Context, claim dedup.ClaimID) ([]store.MadeCall, error) {
	found, err := s.FindRecord(ctx, claim)
	if errors.Is(err, store.ErrNoClaim) {
		return nil, nil
	}
	return found.Calls, err
}
