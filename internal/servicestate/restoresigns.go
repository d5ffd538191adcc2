package servicestate

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
)

// A service notices a restore that nobody has begun by the store's server, and by its broker. A failover gives none of these signs, since
// its server was running at the last sign of life; see check.go.

// HomeOf returns the result of [roles.Housed].Home, or "" if that is unknown.
func HomeOf(ctx context.Context, st *roles.Store) string {
	if st.Housed != nil {
		if home, err := st.Housed.Home(ctx); err == nil {
			return home
		}
	}
	return ""
}

// longOutage is more than a server takes to start again, and less than a snapshot is old when it runs.
const longOutage = 10 * time.Minute

// signIn compares the store's home with the last that anybody has vouched for. It returns "" if that shows no restore.
func (s Restore) signIn(ctx context.Context, st *roles.Store, now string) string {
	was, is := s.Vouched(), ParseHome(now)
	switch {
	case was.id == "" || is.id == "":
		return ""
	case was.id != is.id, was.cluster != "" && was.version == is.version && was.cluster != is.cluster:
		return "it is a copy, as from a dump"
	case was.cluster != is.cluster, is.Started.Equal(was.Started):
		return ""
	}
	switch last, stopped := lastLife(ctx, st); {
	case last.IsZero(), !is.Started.After(last):
	case was.timeline != "" && was.timeline != is.timeline:
		return "its server has started on a new timeline after the last sign of life, as for a restore to a point in time"
	case !stopped && is.Started.Sub(last) > longOutage:
		return "its server has started long after the last sign of a running service, as from a snapshot"
	}
	return ""
}

// lastLife returns the last sign of life of any service, or zero, and whether that was the end of a process.
func lastLife(ctx context.Context, st *roles.Store) (last time.Time, stopped bool) {
	rows, _ := ConsumerContracts(ctx, st.Contracts) // the start reports an outage, and a damaged contract
	for _, row := range rows {
		var signed contract.Contract
		_ = json.Unmarshal(row.Terms, &signed)
		for _, one := range signed.Deployments {
			if one.Seen.After(last) {
				last, stopped = one.Seen, one.Stopped
			}
		}
	}
	return last, stopped
}

// Shows reports whether the store has given a sign of a restore, or would give one at the start of a service.
func (s Restore) Shows(ctx context.Context, st *roles.Store) bool {
	return s.Sign != "" || s.signIn(ctx, st, HomeOf(ctx, st)) != ""
}

// vouch records that an operator knows what has happened to the store.
func (s *Restore) vouch(ctx context.Context, st *roles.Store) {
	s.Sign, s.Noticed, s.Proven = "", time.Time{}, false
	s.endCheck(HomeOf(ctx, st))
}

// setHome splits a home as it is stored: Home has the three fields that v0.5.0 knew.
func (s *Restore) setHome(text string) {
	fields := strings.Fields(text)
	known := min(len(fields), 3)
	s.Home, s.Server = strings.Join(fields[:known], " "), strings.Join(fields[known:], " ")
}

// NoticeRestore looks for signs that the store has gone back, stores the first, and returns the state. The sign stays until [DeclareRestore] or [EndRestore].
//
// ahead returns the broker's sign, or nothing. It is to ignore what has happened before the time that it gets.
func NoticeRestore(ctx context.Context, st *roles.Store, now time.Time, ahead func(since time.Time) string) (Restore, error) {
	if st.Contracts == nil || !CanHoldRestore(st) {
		return Restore{}, nil
	}
	home := HomeOf(ctx, st)
	state, _, err := restoreRecord.Change(ctx, st, func(s *Restore) error {
		if s.Sign != "" {
			return nil
		}
		if s.Sign = cmp.Or(s.signIn(ctx, st, home), ahead(s.Until)); s.Sign != "" {
			s.Noticed, s.Proven = now, true
		} else if home != "" && !s.Check.IsOpen() {
			s.setHome(home)
		}
		return nil
	})
	return state, UnlessUnprepared(err)
}
