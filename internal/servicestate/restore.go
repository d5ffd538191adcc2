package servicestate

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// A restore is one state of the whole store. A backup does not know the consumers and sagas that were first used
// after it, so no list of them would do.

const restoreRecord Record[Restore] = NameRestore

// Restore is what a store keeps of its last restore. It is zero if there was none. Its times are by the store's clock.
//
// Invariant: it is stored in JSON.
type Restore struct {
	// Until is the time up to which all records and instances may be missing.
	Until time.Time `json:"distrusted_until"`
	// From is a time before all that is missing, or zero if that is unknown.
	From time.Time `json:"from,omitzero"`
	// Open means that the replay has not caught up. Ended is when it had, or zero.
	Open  bool      `json:"open,omitempty"`
	Ended time.Time `json:"ended,omitzero"`
	// Home is the last result of [roles.Housed].Home that anybody has vouched for.
	Home string `json:"home,omitempty"`
	// Server is what follows in that result, and changes with each start of the server.
	Server string `json:"server,omitempty"`
	// Sign says why the store seems to have gone back although no restore was begun, or is empty. Noticed is since when.
	// No payment, job, delayed message or timeout runs then, until an operator has answered.
	Sign    string    `json:"sign,omitempty"`
	Noticed time.Time `json:"noticed,omitzero"`
	// Proven is set with each Sign, since a process of v0.7.0 holds work only then.
	Proven bool `json:"proven,omitempty"`
	// Check is zero unless the store has a new incarnation that has no verdict yet. A process of v0.7.0 holds work until Checking instead.
	Check    Check     `json:"check,omitzero"`
	Checking time.Time `json:"checking,omitzero"`
	// Alive is the last sign of life before the latest check.
	Alive time.Time `json:"alive,omitzero"`
	// Covers is the incarnation on which the last restore was begun. Lost means that a process has begun it, on a proof.
	Covers string `json:"covers,omitempty"`
	Lost   bool   `json:"lost,omitempty"`
}

// Holds reports whether jobs, delayed messages and the clean-up must wait.
func (s Restore) Holds() bool { return s.Open || s.IsSuspect() }

// IsSuspect reports whether payments, timeouts and retries must wait too, since they may have run in lost writes that no restore covers yet.
func (s Restore) IsSuspect() bool {
	return s.Sign != "" || s.Check.IsOpen() || time.Now().Before(s.Checking)
}

// Doubts reports whether work that began at a time may have been done before the restore. A zero time is an unknown one.
func (s Restore) Doubts(began time.Time) bool { return !began.IsZero() && began.Before(s.Until) }

// Concerns reports whether the messages of work that began at a time must say so: it is in doubt, or its receivers can't tell that it is not.
func (s Restore) Concerns(began time.Time) bool { return s.Open || s.Doubts(began) }

// NeedsOldClaims reports whether nothing may be swept: during the replay, and for an hour after a long one, until what it has held has run.
func (s Restore) NeedsOldClaims(now time.Time) bool {
	return s.Holds() || s.Ended.Sub(s.Until) > 2*24*time.Hour && now.Sub(s.Ended) < time.Hour
}

// Replays reports whether the restore was begun with the promise of a replay. Otherwise the store was only distrusted.
func (s Restore) Replays() bool { return s.Open || !s.Ended.IsZero() }

// Ageless returns when work may have begun that does not show its age. Until the restore has ended, it may be a retry.
func (s Restore) Ageless(arrived time.Time) time.Time {
	if (s.Open || arrived.Before(s.Ended)) && !arrived.Before(s.Until) {
		return s.Until.Add(-time.Second)
	}
	return arrived
}

// LoadRestore reads the state. It is zero if the store has no contracts. The errors include those of [store.Contracts].
func LoadRestore(ctx context.Context, st *roles.Store) (Restore, error) {
	if st.Contracts == nil {
		return Restore{}, nil
	}
	found, _, err := restoreRecord.Read(ctx, st)
	return found, err
}

// FindRestore is Load in the rows of the contracts.
func FindRestore(rows []store.Contract) (Restore, error) {
	found, _, err := restoreRecord.Find(rows)
	return found, err
}

// CanHoldRestore reports whether a restore of this store can be open. The others only know up to when they are distrusted.
func CanHoldRestore(st *roles.Store) bool {
	return st.Sagas != nil
}

// DeclareRestore distrusts all leased consumers and sagas up to a time, unless a later one is stored. If open is set, what becomes due is held
// until [EndRestore]. A running process may have read its [RestoreWatch] already. The errors include [store.ErrNoTables] and [store.ErrNoRights].
func DeclareRestore(ctx context.Context, st *roles.Store, until time.Time, open bool) error {
	_, _, err := restoreRecord.Change(ctx, st, func(s *Restore) error {
		s.declare(ctx, st, until, open)
		return nil
	})
	return err
}

// BeginRestore is [DeclareRestore] for a restore with a replay, of a backup that has all from before a time. That may be zero.
func BeginRestore(ctx context.Context, st *roles.Store, from, until time.Time) error {
	_, _, err := restoreRecord.Change(ctx, st, func(s *Restore) error {
		s.declare(ctx, st, until, true)
		s.From = from
		return nil
	})
	return err
}

func (s *Restore) declare(ctx context.Context, st *roles.Store, until time.Time, open bool) {
	s.vouch(ctx, st)
	if open {
		s.Open, s.Covers, s.Lost = true, s.Vouched().ID(), false
	}
	if until.After(s.Until) {
		s.Until, s.From = until, time.Time{}
	}
}

// ErrNoRestore means that there is no restore to end.
var ErrNoRestore = errors.New("no restore is under way")

// EndRestore lets all that was held go on, and dismisses a sign of [NoticeRestore]. Without either, it returns [ErrNoRestore].
func EndRestore(ctx context.Context, st *roles.Store, now time.Time) error {
	_, _, err := restoreRecord.Change(ctx, st, func(s *Restore) error {
		if !s.Open && s.Sign == "" {
			return ErrNoRestore
		}
		s.vouch(ctx, st)
		if s.Open {
			s.Open, s.Ended = false, now
		}
		return nil
	})
	return err
}
