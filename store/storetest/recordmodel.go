package storetest

import (
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// recordModel is the leased path in a few lines, to compare with: the pure transitions of
// package dedup on a clock that only steps.
type recordModel struct {
	now     time.Time
	records map[dedup.ClaimID]modelRecord
	calls   map[modelCall]provider.Entry
	written []string
}

type modelRecord struct {
	dedup.Record
	attempts int
	ended    bool // the owner has said how its run ended
}

// modelCall is charge in one generation.
type modelCall struct {
	claim      dedup.ClaimID
	generation int
}

func newRecordModel() *recordModel {
	return &recordModel{
		now:     time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC),
		records: make(map[dedup.ClaimID]modelRecord), calls: make(map[modelCall]provider.Entry),
	}
}

// change applies a transition to a record.
func (m *recordModel) change(id dedup.ClaimID, run func(r modelRecord) (modelRecord, error)) error {
	found, known := m.records[id]
	if !known {
		return dedup.ErrLeaseLost
	}
	next, err := run(found)
	if err == nil {
		m.records[id] = next
	}
	return err
}

func (m *recordModel) take(id dedup.ClaimID, lease time.Duration) (taken bool) {
	if _, held := m.records[id]; held {
		return false
	}
	begun, err := dedup.Begin(dedup.Fingerprint{}, m.now, lease)
	m.records[id] = modelRecord{Record: begun}
	return err == nil
}

func (m *recordModel) reclaim(id dedup.ClaimID, seen int64, lease time.Duration) error {
	return m.change(id, func(r modelRecord) (_ modelRecord, err error) {
		if !r.ended {
			r.attempts++
		}
		r.ended = false
		r.Record, err = r.Reclaim(seen, m.now, lease)
		return r, err
	})
}

func (m *recordModel) renew(id dedup.ClaimID, seen int64, lease time.Duration) error {
	return m.change(id, func(r modelRecord) (modelRecord, error) {
		next, err := r.Renew(dedup.Fingerprint{}, m.now, lease)
		if err != nil || r.LockVersion != seen {
			return r, dedup.ErrLeaseLost
		}
		return modelRecord{Record: next}, nil
	})
}

func (m *recordModel) extend(lease store.RecordLease, length time.Duration) error {
	return m.change(lease.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		r.Record, err = r.Extend(lease.LockVersion, m.now, length)
		return r, err
	})
}

func (m *recordModel) release(lease store.RecordLease, ended store.Release) error {
	return m.change(lease.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		r.ended = true
		if ended.Counted {
			r.attempts++
		}
		r.Record, err = r.Release(lease.LockVersion, m.now, ended.Repeatable)
		return r, err
	})
}

// settle ends a record, with a write that may fail.
func (m *recordModel) settle(lease store.RecordLease, class dedup.Class, value string, failure error) error {
	return m.change(lease.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		if class == "" {
			r.Record, err = r.Complete(lease.LockVersion, m.now, lease.Consumer.Retention)
		} else {
			r.Record, err = r.Fail(lease.LockVersion, class, m.now, lease.Consumer.Retention)
		}
		if err == nil && failure == nil {
			m.written = append(m.written, value)
			return r, nil
		}
		if err == nil {
			err = failure
		}
		return r, err
	})
}

func (m *recordModel) resolve(asked store.Resolution) error {
	return m.change(asked.ClaimID, func(r modelRecord) (_ modelRecord, err error) {
		r.ended = true
		switch asked.Verb {
		case store.ResolveCompleted:
			r.Record, err = r.Resolve(asked.Seen, "", m.now, asked.Retention)
		case store.ResolveFailed:
			r.Record, err = r.Resolve(asked.Seen, dedup.ClassPermanent, m.now, asked.Retention)
		case store.ResolveReopened:
			if r.Record, err = r.Reopen(asked.Seen, m.now); err == nil {
				name := modelCall{asked.ClaimID, r.Generation}
				m.calls[name], r.attempts = m.calls[name].Dismiss(), 0
			}
		}
		return r, err
	})
}

// open models OpenCall for charge.
func (m *recordModel) open(lease store.RecordLease) error {
	held, name := m.records[lease.ClaimID], modelCall{lease.ClaimID, lease.Generation}
	if held.Status != dedup.Processing || held.LockVersion != lease.LockVersion || !held.LockedUntil.After(m.now) {
		return dedup.ErrLeaseLost
	}
	made, err := m.calls[name].Open(charge, m.now)
	if err == nil {
		m.calls[name] = made
	}
	return err
}

// close notes that a call did nothing.
func (m *recordModel) close(lease store.RecordLease) {
	name := modelCall{lease.ClaimID, lease.Generation}
	held, made := m.records[lease.ClaimID], m.calls[name]
	if made.Key != "" && held.Status == dedup.Processing && held.LockVersion == lease.LockVersion {
		m.calls[name] = made.Close(provider.Rejected)
	}
}
