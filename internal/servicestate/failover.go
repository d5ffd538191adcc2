package servicestate

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// A replica that is promoted is a backup of a moment ago. It has all commits from before its last look at a consumer, so that look's
// place is far enough back, however far the replica was behind.

// reportedFor is how long operators are told of consumers that could not check a failover.
const reportedFor = time.Hour

// NoteFailover notes the places if the store has a new timeline, and no sign of a restore. Call it before the process looks at a consumer, and
// before [NoticeRestore]. running means that the process has also used the former server.
func NoteFailover(ctx context.Context, st *roles.Store, running bool) error {
	state, err := LoadRestore(ctx, st)
	if err != nil || st.Watched == nil {
		return err
	}
	timeline := state.NewTimeline(ctx, st, running)
	if timeline == "" {
		return nil
	}
	now, err := st.Clock.Now(ctx)
	if err != nil {
		return err
	}
	_, _, err = BackupRecord.Change(ctx, st, func(noted *Backup) error {
		if noted.Timeline == timeline {
			return nil
		}
		found, err := readBackup(ctx, st)
		if state.Open { // the places are in use
			noted.leaveUnchecked(found.At)
			return err
		}
		maps.Copy(found.Places, noted.unfinished())
		*noted = Backup{Timeline: timeline, Alive: found.At, For: now.UTC(), Places: found.Places}.fitted()
		return err
	})
	return UnlessUnprepared(err)
}

// leaveUnchecked is for a failover during a restore. It leaves the check to the operator, who is at work already.
func (b *Backup) leaveUnchecked(alive time.Time) {
	if b.Alive.IsZero() {
		b.Alive = alive
	}
	for name, place := range b.Places {
		place.Unchecked = true
		b.Places[name] = place
	}
}

// BeginAfterFailover begins a restore, since the failover that was noticed at a time has lost writes. It reports false if that is known already.
func BeginAfterFailover(ctx context.Context, st *roles.Store, noticed time.Time) (isNews bool, err error) {
	noted, _, err := BackupRecord.Change(ctx, st, func(noted *Backup) error {
		if noted.Timeline != "" && !noted.For.Before(noticed) { // a later failover has the same places, or later ones
			noted.At, noted.Sure = noted.Alive, true
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	if noted.Timeline == "" {
		noted = Backup{For: noticed}
	}
	return BeginRestoreOnce(ctx, st, noted.At, noted.For)
}

// HasLost reports whether the open restore is that of a failover.
func (b Backup) HasLost(state Restore) bool {
	return b.Timeline != "" && state.Open && b.For.Equal(state.Until)
}

// Unchecked returns the consumers that could not read their last messages again after a failover that is recent, has lost writes, or has come during a restore.
func (b Backup) Unchecked(now time.Time) []string {
	isOver := b.Timeline != "" && !b.Sure && now.Sub(b.For) > reportedFor
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.Places)), func(name string) bool { return !b.Places[name].Unchecked || isOver })
}
