// Package whole keeps a restore as one state of the whole store. A backup does not know the consumers and sagas that were first used
// after it, so no list of them would do.
package whole

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/internal/contract/note"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

const record note.Name[State] = note.Restore

// State is what a store keeps of its last restore. It is zero if there was none. Its times are by the store's clock.
//
// Invariant: it is stored in JSON.
type State struct {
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
	Sign    string    `json:"sign,omitempty"`
	Noticed time.Time `json:"noticed,omitzero"`
	// Proven means that no planned move gives that sign. Nothing leaves the store then, until an operator has answered.
	Proven bool `json:"proven,omitempty"`
	// Checking is until when consumers may still prove that a failover has lost writes, by the clock of a process.
	Checking time.Time `json:"checking,omitzero"`

	// Unreadable means that this role may not read the state, which is then zero.
	Unreadable bool `json:"-"`
}

// Holds reports whether jobs, delayed messages and the clean-up must wait.
func (s State) Holds() bool { return s.Open || s.IsSuspect() }

// IsSuspect reports whether timeouts and retries must wait too, since they may have run in lost writes that no restore covers yet.
func (s State) IsSuspect() bool { return s.Proven || time.Now().Before(s.Checking) }

// Outlook says what follows from a Sign.
func (s State) Outlook() string {
	if s.Proven {
		return "payments, jobs, delayed messages and timeouts wait for an operator"
	}
	return "payments may be made again"
}

// Doubts reports whether work that began at a time may have been done before the restore. A zero time is an unknown one.
func (s State) Doubts(began time.Time) bool { return !began.IsZero() && began.Before(s.Until) }

// Concerns reports whether the messages of work that began at a time must say so: it is in doubt, or its receivers can't tell that it is not.
func (s State) Concerns(began time.Time) bool { return s.Open || s.Doubts(began) }

// NeedsOldClaims reports whether nothing may be swept: during the replay, and for an hour after a long one, until what it has held has run.
func (s State) NeedsOldClaims(now time.Time) bool {
	return s.Holds() || s.Ended.Sub(s.Until) > 2*24*time.Hour && now.Sub(s.Ended) < time.Hour
}

// Replays reports whether the restore was begun with the promise of a replay. Otherwise the store was only distrusted.
func (s State) Replays() bool { return s.Open || !s.Ended.IsZero() }

// Ageless returns when work may have begun that does not show its age. Until the restore has ended, it may be a retry.
func (s State) Ageless(arrived time.Time) time.Time {
	if (s.Open || arrived.Before(s.Ended)) && !arrived.Before(s.Until) {
		return s.Until.Add(-time.Second)
	}
	return arrived
}

// Load reads the state. It is zero if the store does not show its contracts, also for want of a table or a right.
func Load(ctx context.Context, st *roles.Store) (State, error) {
	if st.Contracts == nil {
		return State{}, nil
	}
	found, _, err := record.Read(ctx, st.Contracts)
	if note.IsUnprepared(err) {
		return State{Unreadable: errors.Is(err, store.ErrNoRights)}, nil
	}
	return found, err
}

// Find is Load in the rows of the contracts.
func Find(rows []store.Contract) (State, error) {
	found, _, err := record.Find(rows)
	return found, err
}

// CanHold reports whether a restore of this store can be open. The others only know up to when they are distrusted.
func CanHold(st *roles.Store) bool {
	return st.Sagas != nil
}

// Declare distrusts all leased consumers and sagas up to a time, unless a later one is stored. If open is set, what becomes due is held
// until [End]. A running process may have read its [Watch] already. The errors include [store.ErrNoTables] and [store.ErrNoRights].
func Declare(ctx context.Context, in store.Contracts, until time.Time, open bool) error {
	_, _, err := record.Change(ctx, in, func(s *State) error {
		s.declare(ctx, in, until, open)
		return nil
	})
	return err
}

// Begin is [Declare] for a restore with a replay, of a backup that has all from before a time. That may be zero.
func Begin(ctx context.Context, in store.Contracts, from, until time.Time) error {
	_, _, err := record.Change(ctx, in, func(s *State) error {
		s.declare(ctx, in, until, true)
		s.From = from
		return nil
	})
	return err
}

// Check holds what becomes due for a time, in which consumers read their last messages again.
func Check(ctx context.Context, in store.Contracts, length time.Duration) error {
	defer Outdate()
	_, _, err := record.Change(ctx, in, func(s *State) error { s.Checking = time.Now().Add(length).UTC(); return nil })
	return err
}

// BeginOnce is [Begin] for a service. It reports false if a restore covers that time already.
func BeginOnce(ctx context.Context, in store.Contracts, from, until time.Time) (begun bool, err error) {
	_, _, err = record.Change(ctx, in, func(s *State) error {
		if begun = until.After(s.Until); begun {
			s.Open, s.From, s.Until = true, from, until
		}
		return nil
	})
	return begun && err == nil, err
}

func (s *State) declare(ctx context.Context, in store.Contracts, until time.Time, open bool) {
	s.vouch(ctx, roles.Of(in))
	s.Open = s.Open || open
	if until.After(s.Until) {
		s.Until, s.From = until, time.Time{}
	}
}

// ErrNotOpen means that there is no restore to end.
var ErrNotOpen = errors.New("no restore is under way")

// End lets all that was held go on, and dismisses a sign of [Notice]. Without either, it returns [ErrNotOpen].
func End(ctx context.Context, in store.Contracts, now time.Time) error {
	_, _, err := record.Change(ctx, in, func(s *State) error {
		if !s.Open && s.Sign == "" {
			return ErrNotOpen
		}
		s.vouch(ctx, roles.Of(in))
		if s.Open {
			s.Open, s.Ended = false, now
		}
		return nil
	})
	return err
}
