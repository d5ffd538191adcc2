package db

import (
	"sync/atomic"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Met records whether a claim was a duplicate. A claim in flight predicts nothing, and is ignored.
func (r *Registered) Met(held *store.Held, err error) {
	if err == nil && (held == nil || held.Record.Status != dedup.Processing) {
		r.Duplicates.Note(held != nil)
		r.Streak.Note(held != nil)
	}
}

// streak counts consecutive new messages. After a long streak no duplicate is expected, and a batch or a claim
// that goes with a COMMIT uses a cheaper statement.
type streak struct{ length atomic.Int64 }

const (
	// longStreak is more than what is usually redelivered after a start.
	longStreak = 2000
	// brokenStreak is how many more it takes after a duplicate: each wrong guess is an error in the server's log.
	brokenStreak = 1_000_000
)

// Note counts a message.
func (s *streak) Note(duplicate bool) {
	if duplicate {
		s.length.Store(-brokenStreak)
	} else if !s.Long() {
		s.length.Add(1)
	}
}

// Long reports whether no duplicate is expected.
func (s *streak) Long() bool { return s.length.Load() >= longStreak }

// share is a moving average of the fraction of duplicates. Concurrent updates may be lost, which is harmless.
type share struct{ parts atomic.Int32 }

const (
	wholeShare = 1 << 20
	shareSpan  = 32 // messages; lookups begin after about 45 duplicates and end after 10 new ones
)

// Note counts a message.
func (s *share) Note(duplicate bool) {
	parts, towards := s.parts.Load(), int32(0)
	if duplicate {
		towards = wholeShare
	}
	s.parts.Store(parts + (towards-parts)/shareSpan)
}

// Prevail reports whether over three quarters are duplicates: a failed lookup costs a new message a round trip.
func (s *share) Prevail() bool { return s.parts.Load() > wholeShare/4*3 }

// MetAll is Met for many claims.
func (r *Registered) MetAll(held []*store.Held) {
	for _, one := range held {
		r.Met(one, nil)
	}
}

// WasDropped is true if an operator has dropped a deferred message of the claim $id. That message has no claim, so the
// trail's entry keeps a redelivery from running: for as long as a claim would, or until a redrive or the like.
const WasDropped = `((
  SELECT id
  FROM oncebox.claim_audit AS entry` + ByIndex + `
  WHERE claim_id = ANY (ARRAY[$id::uuid]) AND verb = 'drop' AND letter IS NULL
    AND at >= (SELECT forgotten FROM oncebox.consumer WHERE id = entry.consumer)
    AND (SELECT id
         FROM oncebox.claim_audit` + ByIndex + `
         WHERE claim_id = ANY (ARRAY[entry.claim_id]) AND id > entry.id AND verb IN ('redrive', 'redrive as new', 'forget')
         ORDER BY claim_id LIMIT 1) IS NULL
  ORDER BY claim_id LIMIT 1) IS NOT NULL)`

// InUse and InUseEnd stand around a lane, and are true if it has deferred messages. With EXISTS, one long lane would make
// the planner expect a match in the first rows, and read the whole table for each lane that is empty.
const (
	InUse    = `((SELECT n FROM oncebox.inbox_deferred` + ByIndex + ` WHERE lane = `
	InUseEnd = ` ORDER BY n LIMIT 1) IS NOT NULL)`
)
