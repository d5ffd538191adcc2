package tiers_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// small is a store of the leased tier alone. It fetches and saves; dedup.Record and provider.Entry decide.
type small struct {
	store.NoTransactions
	mu      sync.Mutex
	ahead   time.Duration // of its clock
	rows    map[dedup.ClaimID]row
	newKeys map[string]int // by consumer, scope and minute
	letters map[[16]byte]store.DeadLetter
}

// row is a record with its calls.
type row struct {
	store.HeldRecord
	holder           [16]byte
	ended            bool // the owner has said how its run ended
	began, answerEnd time.Time
	calls            []store.MadeCall
}

func newSmall() *small {
	return &small{rows: map[dedup.ClaimID]row{}, newKeys: map[string]int{}, letters: map[[16]byte]store.DeadLetter{}}
}

// change saves what run makes of a row, unless it fails. A row that is not there is zero, and owned by nobody.
func (s *small) change(id dedup.ClaimID, run func(r *row) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.rows[id]
	r.Now, r.calls = time.Now().Add(s.ahead), slices.Clone(r.calls)
	err := run(&r)
	if err == nil && r.Record.Status != "" {
		s.rows[id] = r
	}
	return err
}

func (s *small) Now(context.Context) (time.Time, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return time.Now().Add(s.ahead), nil
}

func (*small) Classify(err error) dedup.Class {
	class := dedup.ClassOf(err)
	if class != dedup.ClassPermanent && (errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome)) {
		return dedup.ClassInfrastructure
	}
	return class
}

func (s *small) Quarantine(_ context.Context, letter store.DeadLetter) error {
	if !letter.Class.Final() {
		return fmt.Errorf("quarantine: Class: %q is not final", letter.Class)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.letters[letter.ID()] = letter
	return nil
}

// Forgotten returns no time: nothing is ever deleted.
func (*small) Forgotten(context.Context, store.Consumer) (time.Time, error) { return time.Time{}, nil }

// own changes a row by run, and returns its lease to the claim's holder.
func (s *small) own(claim store.RecordClaim, run func(r *row) error) (lease store.RecordLease, err error) {
	if claim.ID.IsZero() || claim.Consumer.Name == "" || claim.Consumer.Retention <= 0 {
		return lease, errors.New("claim: ID, Consumer.Name or Consumer.Retention: missing")
	}
	if err := claim.Validate(); err != nil {
		return lease, err
	}
	err = s.change(claim.ID, func(r *row) error {
		if err := run(r); err != nil {
			return err
		}
		r.holder, r.ended = claim.Holder, false
		lease = store.RecordLease{
			ClaimID: claim.ID, Consumer: claim.Consumer, LockVersion: r.Record.LockVersion, Generation: r.Record.Generation,
			Attempts: r.Attempts, Age: r.Now.Sub(r.began), IdleTimeout: claim.IdleTimeout,
		}
		return nil
	})
	return lease, err
}

var errHeld = errors.New("record is held")

func (s *small) Take(_ context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	lease, err = s.own(claim, func(r *row) (err error) {
		if r.Record.Status == "" {
			r.Scope, _ = claim.KeptKey()
			minute := fmt.Sprintf("%q %t %q %d", claim.Consumer.Name, claim.Consumer.Shadow, r.Scope, r.Now.Unix()/60)
			if s.newKeys[minute]++; claim.NewKeys > 0 && s.newKeys[minute] > claim.NewKeys {
				return store.ErrFlooded
			}
			r.began = r.Now
			r.Record, err = dedup.Begin(claim.Fingerprint, r.Now, claim.Lease)
			return err
		}
		if claim.Holder == [16]byte{} || claim.Holder != r.holder || r.ended {
			held = r.held()
			return errHeld
		}
		r.Record, err = r.Record.Extend(r.Record.LockVersion, r.Now, claim.Lease) // its first reply was lost
		return err
	})
	if held != nil {
		return lease, held, nil
	}
	return lease, nil, err
}

func (s *small) Reclaim(_ context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.own(claim, func(r *row) (err error) {
		if !r.ended {
			r.Attempts++
		}
		r.Record, err = r.Record.Reclaim(seen, r.Now, claim.Lease)
		return err
	})
}

func (s *small) Renew(_ context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return s.own(claim, func(r *row) error {
		next, err := r.Record.Renew(claim.Fingerprint, r.Now, claim.Lease)
		if err != nil || r.Record.LockVersion != seen {
			return dedup.ErrLeaseLost
		}
		r.Record, r.began, r.Attempts, r.Reason, r.Answer, r.answerEnd = next, r.Now, 0, "", store.Answer{}, time.Time{}
		return nil
	})
}

func (s *small) Extend(_ context.Context, lease store.RecordLease, length time.Duration) error {
	return s.change(lease.ClaimID, func(r *row) (err error) {
		r.Record, err = r.Record.Extend(lease.LockVersion, r.Now, length)
		return err
	})
}

func (s *small) ReleaseRecord(_ context.Context, lease store.RecordLease, ended store.Release) error {
	return s.change(lease.ClaimID, func(r *row) (err error) {
		if ended.Counted {
			r.Attempts++
		}
		r.ended, r.Reason = true, cut(ended.Reason)
		r.Record, err = r.Record.Release(lease.LockVersion, r.Now, ended.Repeatable)
		return err
	})
}

func (s *small) SettleRecord(_ context.Context, lease store.RecordLease, end store.Ending, write func(context.Context) error) error {
	if err := end.Validate(lease.Consumer); err != nil {
		return err
	}
	return s.change(lease.ClaimID, func(r *row) (err error) {
		if end.Class == "" {
			r.Record, err = r.Record.Complete(lease.LockVersion, r.Now, lease.Consumer.Retention)
		} else {
			r.Record, err = r.Record.Fail(lease.LockVersion, end.Class, r.Now, lease.Consumer.Retention)
		}
		switch {
		case err != nil:
			return err
		case write != nil:
			return fmt.Errorf("settle: no transaction to write in: %w", errors.ErrUnsupported)
		case end.Letter != nil:
			s.letters[end.Letter.ID()] = *end.Letter
		}
		r.ended, r.Reason, r.Answer = true, cut(end.Reason), clone(end.Answer)
		r.answerEnd = r.Now.Add(cmp.Or(end.AnswerKept, lease.Consumer.Retention))
		return nil
	})
}

func (s *small) Find(_ context.Context, id dedup.ClaimID, scope string) (held *store.HeldRecord, err error) {
	if id.IsZero() {
		return nil, errors.New("find: ID: missing")
	}
	err = s.change(id, func(r *row) error {
		if r.Record.Status != "" && (scope == "" || scope == r.Scope) {
			held = r.held()
		}
		return nil
	})
	return held, err
}

func (r *row) held() *store.HeldRecord {
	held := r.HeldRecord
	held.Answer = clone(r.Answer)
	if r.Record.Status.Terminal() && !r.answerEnd.After(r.Now) && r.Answer.Omitted == "" {
		held.Answer = store.Answer{Code: r.Answer.Code, Omitted: store.OmittedAge}
	}
	return &held
}

func (r *row) ownedBy(lease store.RecordLease) bool {
	return r.Record.Status == dedup.Processing && r.Record.LockVersion == lease.LockVersion
}

// place returns the index of a call in calls, or -1.
func (r *row) place(lease store.RecordLease, call provider.Call) int {
	return slices.IndexFunc(r.calls, func(c store.MadeCall) bool {
		return c.Generation == lease.Generation && c.Provider == call.Provider && c.Step == call.Step && c.Operation == call.Operation
	})
}

func (s *small) OpenCall(_ context.Context, lease store.RecordLease, call provider.Call) (key string, err error) {
	if err := call.Validate(); err != nil {
		return "", err
	}
	err = s.change(lease.ClaimID, func(r *row) (err error) {
		if !r.ownedBy(lease) || !r.Record.LockedUntil.After(r.Now) {
			return dedup.ErrLeaseLost
		}
		if r.place(lease, call) < 0 {
			r.calls = append(r.calls, store.MadeCall{Generation: lease.Generation, Provider: call.Provider, Step: call.Step, Operation: call.Operation})
		}
		made := &r.calls[r.place(lease, call)]
		made.Entry, err = made.Open(call, r.Now)
		key, made.Times = made.Key, made.Times+1
		return err
	})
	return key, err
}

func (s *small) CloseCall(_ context.Context, lease store.RecordLease, call provider.Call, outcome provider.Outcome) error {
	return s.change(lease.ClaimID, func(r *row) error {
		if i := r.place(lease, call); i >= 0 && (outcome != provider.Rejected || r.Record.LockVersion == lease.LockVersion) {
			r.calls[i].Entry = r.calls[i].Close(outcome)
		}
		return nil
	})
}

func (s *small) DismissCalls(_ context.Context, lease store.RecordLease, _, _ string) error {
	return s.change(lease.ClaimID, func(r *row) error {
		if !r.ownedBy(lease) {
			return dedup.ErrLeaseLost
		}
		for i, made := range r.calls {
			if made.Generation == lease.Generation {
				r.calls[i].Entry = made.Dismiss()
			}
		}
		return nil
	})
}

func (s *small) Calls(_ context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.rows[id].calls), nil
}

func cut(reason string) string {
	return strings.ToValidUTF8(reason[:min(len(reason), store.MaxReasonBytes)], "")
}

func clone(answer store.Answer) store.Answer {
	answer.Header, answer.Body = http.Header(answer.Header).Clone(), slices.Clone(answer.Body)
	return answer
}
