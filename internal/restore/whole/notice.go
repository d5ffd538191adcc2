package whole

import (
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract/note"
	"github.com/oncebox/oncebox/internal/roles"
)

// A service notices a restore that nobody has begun by two signs. Neither is given by a failover that has lost nothing.

// Positioned is the role of a broker's connection that keeps the positions of consumers outside the store.
type Positioned interface {
	// HasReadSince reports whether a group has acked a message after a time. It is false if that is unknown.
	HasReadSince(ctx context.Context, group, topic string, since time.Time) bool
}

// homeOf is empty if it is unknown.
func homeOf(ctx context.Context, st *roles.Store) string {
	if st.Housed != nil {
		if home, err := st.Housed.Home(ctx); err == nil {
			return home
		}
	}
	return ""
}

func isCopy(was, is string) bool {
	a, b := strings.Fields(was), strings.Fields(is)
	return len(a) > 0 && len(b) > 0 && (a[0] != b[0] || len(a) == 3 && len(b) == 3 && a[1] == b[1] && a[2] != b[2])
}

// vouch records that an operator knows what has happened to the store.
func (s *State) vouch(ctx context.Context, st *roles.Store) {
	s.Home, s.Sign, s.Noticed = homeOf(ctx, st), "", time.Time{}
}

// Notice looks for signs that the store has gone back, stores the first, and returns it. It stays until [Declare] or [End].
//
// ahead returns a sign, or nothing. It is to ignore what has happened before the time that it gets.
func Notice(ctx context.Context, st *roles.Store, now time.Time, ahead func(since time.Time) string) (sign string, err error) {
	if st.Contracts == nil || !CanHold(st) {
		return "", nil
	}
	home := homeOf(ctx, st)
	state, _, err := record.Change(ctx, st.Contracts, func(s *State) error {
		switch {
		case s.Sign != "":
			return nil
		case isCopy(s.Home, home):
			s.Sign = "it is a copy, as from a dump"
		default:
			s.Sign = ahead(s.Until)
		}
		if s.Sign != "" {
			s.Noticed = now
		} else if home != "" {
			s.Home = home
		}
		return nil
	})
	return state.Sign, note.UnlessUnprepared(err)
}
