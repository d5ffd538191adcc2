package items

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// admitRecord returns the claim with its lease made longer by the skew, and the life of its record.
func (s *Store) admitRecord(ctx context.Context, claim store.RecordClaim) (_ store.RecordClaim, life time.Duration, err error) {
	if err := rules.CheckRecordClaim(claim); err != nil {
		return claim, 0, err
	}
	if err := s.vet(ctx); err != nil {
		return claim, 0, failed("claim", err)
	}
	claim.Lease += s.config.Skew
	life, err = s.register(ctx, claim.Consumer)
	return claim, life, err
}

// open stores a record that the caller owns from now on.
func (e *edit) open(d *intent, claim store.RecordClaim, life time.Duration) store.RecordLease {
	d.Life, e.write.Opens = max(d.Life, life), true
	e.own(e.save(d))
	return d.Record.Lease(claim, e.at)
}

// Take records a claim as PROCESSING; see [store.Records].
func (s *Store) Take(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	claim, life, err := s.admitRecord(ctx, claim)
	if err != nil {
		return lease, nil, err
	}
	var count *scopeDoc // of a new key
	var at time.Time
	along := &Along{Wanted: answerKey(s.intentKey(claim.ID))}
	err = s.change(ctx, "take record", func(e *edit) error {
		d, err := e.intent(ctx, claim.ID)
		if err != nil {
			return err
		}
		held, count, along.Count, e.write.Along = nil, nil, nil, along
		switch isNew := d.Record == nil; {
		case isNew && s.isFlooded(claim, e.at):
			return store.ErrFlooded
		case isNew:
			if d.Record = new(rules.Record); claim.NewKeys > 0 {
				count = s.scopeOf(claim, e.at)
				along.Count = new(itemOf(count))
			}
			*d.Record, err = rules.NewRecord(claim, e.at)
		case !d.Record.TakeAgain(claim, e.at):
			held, err = s.heldRecord(ctx, d, e.known...)
			return err
		}
		lease, at = e.open(d, claim, life), e.at
		return err
	}, Item{Key: s.intentKey(claim.ID)})
	if err != nil || held != nil {
		return store.RecordLease{}, held, err
	}
	if count != nil {
		s.countNewKey(ctx, count, along, claim.NewKeys)
	}
	lease, err = s.whole(ctx, lease, claim, at)
	return lease, nil, err
}

// whole extends a lease that was computed for a time long past, as the answer to its write has shown: the process was frozen.
func (s *Store) whole(ctx context.Context, lease store.RecordLease, claim store.RecordClaim, at time.Time) (store.RecordLease, error) {
	if s.now().Sub(at) <= max(s.config.Skew/2, 2*time.Second) {
		return lease, nil
	}
	switch err := s.Extend(ctx, lease, claim.Lease-s.config.Skew); {
	case errors.Is(err, dedup.ErrLeaseLost):
		return store.RecordLease{}, fmt.Errorf("take record: %w: its lease was over before the answer came", store.ErrUnavailable)
	case err != nil:
		return store.RecordLease{}, err
	}
	return lease, nil
}

// Reclaim takes over a lease that has run out; see [store.Records].
func (s *Store) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(e *edit, d *intent, claim store.RecordClaim) error { return d.Record.TakeOver(claim, seen, e.at) })
}

// Renew opens the next generation; see [store.Records].
func (s *Store) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.retake(ctx, claim, func(e *edit, d *intent, claim store.RecordClaim) error {
		return d.Record.NextGeneration(claim, seen, e.at)
	})
}

func (s *Store) retake(ctx context.Context, claim store.RecordClaim, rule func(*edit, *intent, store.RecordClaim) error) (lease store.RecordLease, err error) {
	claim, life, err := s.admitRecord(ctx, claim)
	if err != nil {
		return lease, err
	}
	var at time.Time
	err = s.changeRecord(ctx, "take record over", claim.ID, func(e *edit, d *intent) error {
		err := rule(e, d, claim)
		answered := d.Apart
		d.Apart = false
		if lease, at = e.open(d, claim, life), e.at; answered && !d.Apart { // erasure would not find that answer any more
			e.unset(answerKey(d.key()))
		}
		return err
	})
	if err != nil {
		return store.RecordLease{}, err
	}
	return s.whole(ctx, lease, claim, at)
}

// changeRecord is change for an intent that has a record. One without is [dedup.ErrLeaseLost].
func (s *Store) changeRecord(ctx context.Context, doing string, id dedup.ClaimID, rule func(e *edit, d *intent) error) error {
	defer s.turns.take(ctx, id)()
	return s.change(ctx, doing, func(e *edit) error { return e.onRecord(ctx, id, rule) }, s.owned.take(s.intentKey(id))...)
}

func (e *edit) onRecord(ctx context.Context, id dedup.ClaimID, rule func(e *edit, d *intent) error) error {
	d, err := e.intent(ctx, id)
	if err != nil || d.Record == nil {
		return cmp.Or(err, dedup.ErrLeaseLost)
	}
	return rule(e, d)
}

// Extend moves the end of the lease; see [store.Records].
func (s *Store) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	if length > 0 {
		length += s.config.Skew
	}
	return s.changeRecord(ctx, "extend lease", lease.ClaimID, func(e *edit, d *intent) error {
		err := d.Record.Prolong(lease, length, e.at)
		e.own(e.save(d))
		return err
	})
}

// ReleaseRecord releases the lease; see [store.Records].
func (s *Store) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	life, err := s.lifeOf(ctx, lease)
	if err != nil {
		return err
	}
	return s.changeRecord(ctx, "release record", lease.ClaimID, func(e *edit, d *intent) error {
		err := d.Record.EndRun(lease, ended, e.at)
		d.Life = life
		e.save(d)
		return err
	})
}

// lifeOf is register for the end of a run.
func (s *Store) lifeOf(ctx context.Context, lease store.RecordLease) (time.Duration, error) {
	if lease.Consumer.Name == "" { // the zero lease owns nothing
		return 0, dedup.ErrLeaseLost
	}
	return s.register(ctx, lease.Consumer)
}

var errNoWrites = fmt.Errorf("this store can't commit writes with a record: %w", errors.ErrUnsupported)

// SettleRecord makes a record terminal; see [store.Records]. It refuses a write with [errors.ErrUnsupported].
func (s *Store) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if write != nil {
		return s.changeRecord(ctx, "settle", lease.ClaimID, func(_ *edit, d *intent) error { return cmp.Or(d.Record.CheckOwner(lease), errNoWrites) })
	}
	settle, err := s.settling(ctx, lease, ending)
	if err != nil {
		return err
	}
	key := s.intentKey(lease.ClaimID)
	unsure := len(s.unsure.take(key)) > 0
	err = s.changeRecord(ctx, "save record", lease.ClaimID, func(e *edit, d *intent) error {
		if !unsure || !d.isSettledBy(lease, ending) {
			return settle(e, d)
		}
		e.save(d) // to have it confirmed: the ack that follows may leave a dead letter as the only copy
		return nil
	})
	if errors.Is(err, store.ErrUnknownOutcome) || unsure && errors.Is(err, store.ErrUnavailable) {
		s.unsure.add(Item{Key: key})
	}
	return err
}

func (d *intent) isSettledBy(lease store.RecordLease, ending store.Ending) bool {
	r := d.Record
	return r.Status.Terminal() && r.LockVersion == lease.LockVersion && r.Holder == lease.Holder && r.Failure == ending.Class
}

// settling returns the rule of an ending.
func (s *Store) settling(ctx context.Context, lease store.RecordLease, ending store.Ending) (_ func(*edit, *intent) error, err error) {
	ending.Answer, err = s.storable(lease.ClaimID, ending.Answer)
	if err = cmp.Or(ending.Validate(lease.Consumer), err); err != nil {
		return nil, fmt.Errorf("settle: %w", err)
	}
	life, err := s.lifeOf(ctx, lease)
	return func(e *edit, d *intent) error {
		if err := d.Record.Settle(lease, ending, e.at); err != nil {
			return err
		}
		if e.setAnswer(d); len(d.Calls) > 0 && !e.goesApart(d.Record) && len(encode(d.fields)) > e.config.AnswerBytes+e.config.AnswerBytes/4 {
			d.Record.OmitAnswer(store.OmittedSize)
		}
		if d.Life = life; ending.Letter != nil {
			if err := e.storeLetter(ctx, *ending.Letter, d, true); err != nil {
				return err
			}
		}
		if e.save(d); ending.Who != "" {
			e.note(d.entry(ending.Verb(), ending.Who, ending.Why))
		}
		return nil
	}, err
}

func (d *intent) entry(verb store.Verb, who, why string) store.TrailEntry {
	return store.TrailEntry{About: store.AboutRecord, Consumer: d.Record.Consumer.Name, ClaimID: d.ID, Verb: string(verb), Who: who, Why: why}
}

// Find returns the record of a claim; see [store.Records].
func (s *Store) Find(ctx context.Context, id dedup.ClaimID, scope string) (held *store.HeldRecord, err error) {
	if id.IsZero() {
		return nil, errors.New("find record: ID: missing")
	}
	err = s.do(ctx, "find record", func() error {
		d, err := get[intent](ctx, s, s.intentKey(id))
		if d != nil && d.Record != nil && (scope == "" || scope == d.Record.Key.Scope) {
			held, err = s.heldRecord(ctx, d)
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
	err = s.changeRecord(ctx, "save call", lease.ClaimID, func(e *edit, d *intent) (err error) {
		own := *d.Record
		own.LockedUntil = own.LockedUntil.Add(-s.config.Skew) // beyond that, another clock may say that it is over
		known := len(d.Calls)
		if d.Calls, key, err = d.Calls.Open(&own, lease, call, e.at); len(d.Calls) > known && len(encode(d.fields)) > e.config.AnswerBytes {
			return dedup.Permanent(fmt.Errorf("the %d calls of this intent take %d bytes, the most on this store: send a message for each part of the work",
				known, e.config.AnswerBytes))
		}
		e.write.Opens, e.write.Midway = true, true
		e.own(e.save(d))
		return err
	})
	if err != nil {
		return "", err
	}
	return key, nil
}

// CloseCall records a call's outcome; see [store.ProviderCalls].
func (s *Store) CloseCall(ctx context.Context, lease store.RecordLease, call provider.Call, outcome provider.Outcome) error {
	err := s.changeRecord(ctx, "save call", lease.ClaimID, func(e *edit, d *intent) error {
		d.Calls = d.Calls.Close(d.Record, lease, call, outcome)
		if item := e.save(d); d.Record.CheckOwner(lease) == nil {
			e.own(item)
		}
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
	return s.changeRecord(ctx, "save record", lease.ClaimID, func(e *edit, d *intent) error {
		d.Calls = d.Calls.Dismiss(lease.Generation)
		e.own(e.save(d))
		e.note(d.entry(store.ResolveReopened, who, why))
		return d.Record.CheckOwner(lease)
	})
}

// Calls returns the calls of a claim; see [store.ProviderCalls].
func (s *Store) Calls(ctx context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	found, err := s.FindRecord(ctx, id)
	if errors.Is(err, store.ErrNoClaim) {
		return nil, nil
	}
	return found.Calls, err
}
