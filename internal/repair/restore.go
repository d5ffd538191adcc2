package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// BeginRestore declares that the database was restored from a backup. Outside effects with an earlier cause then wait for an operator.
// Do it before the services start. It can't be undone.
type BeginRestore struct {
	Order
	// Backup is when that was taken. It is needed only if services have run on the restored store without noticing.
	Backup time.Time
}

// Arguments implements [Action].
func (a BeginRestore) Arguments() []string {
	return commandLine{"restore", "begin"}.instant("--backup", a.Backup)
}

// RestoreBegun is the result of [BeginRestore].
type RestoreBegun struct {
	// Leased are the consumers that have had work, and are known to be leased. Each gets an entry in the audit trail.
	Leased []string
	// OutboxReset means that the outbox has come from another cluster, and was reset.
	OutboxReset bool
	// Again means that a restore was under way already.
	Again bool
	// Backup is where the services go back to.
	Backup servicestate.Backup
	// Next is due once the services have replayed the messages.
	Next EndRestore
}

// Plan changes nothing, and does not look at the outbox.
func (a BeginRestore) Plan(ctx context.Context, st *roles.Store) (begun RestoreBegun, err error) {
	if err := cmp.Or(needRole(st.Clock), needRole(st.Contracts), needRole(st.Repairs), needRole(st.Watched)); err != nil {
		return begun, err
	}
	leased, err := leasedByName(ctx, st)
	if err != nil {
		return begun, err
	}
	if begun.Backup, err = servicestate.LookAtBackup(ctx, st, a.Backup); err != nil {
		return begun, err
	}
	state, err := servicestate.LoadRestore(ctx, st)
	if err != nil {
		return begun, err
	}
	begun.Again = state.Open && !state.Shows(ctx, st)
	overview, err := st.Watched.Overview(ctx)
	for _, one := range overview.Consumers {
		if leased[one.Name] && !one.Shadow {
			begun.Leased = append(begun.Leased, one.Name)
		}
	}
	return begun, err
}

// Do may wait a minute for the leases of the backup's relays. After an error, repeat it.
func (a BeginRestore) Do(ctx context.Context, st *roles.Store) (RestoreBegun, error) {
	begun, err := a.Plan(ctx, st)
	if err != nil {
		return begun, err
	}
	if begun.OutboxReset, err = resetCopiedOutbox(ctx, st, a.Order); err != nil {
		return begun, err
	}
	now, err := st.Clock.Now(ctx)
	if err != nil {
		return begun, err
	}
	begun.Backup.For = now
	if err := servicestate.SaveBackup(ctx, st, begun.Backup); err != nil {
		return begun, err
	}
	if err := servicestate.BeginRestore(ctx, st, begun.Backup.At, now); err != nil {
		return begun, err
	}
	for _, name := range begun.Leased { // for the audit trail
		if err := st.Repairs.Distrust(ctx, store.DistrustOrder{Consumer: name, Until: now, Who: a.Who, Why: a.Why}); err != nil {
			return begun, err
		}
	}
	return begun, nil
}

// leasePatience outlasts the leases that the relays of the backup seem to hold.
const leasePatience = time.Minute

// resetCopiedOutbox resets an outbox that relays would refuse.
func resetCopiedOutbox(ctx context.Context, st *roles.Store, o Order) (reset bool, err error) {
	outbox := st.Operator
	if outbox == nil || st.Restorable == nil {
		return false, nil
	}
	if copied, err := st.Restorable.Restored(ctx); err != nil || !copied {
		return false, err
	}
	for end := time.Now().Add(leasePatience); time.Now().Before(end); {
		if state, err := outbox.State(ctx); err != nil || state.Relays == 0 || !deadline.Sleep(ctx, time.Second) {
			break // the reset says what is wrong
		}
	}
	err = outbox.ResetOutbox(ctx, store.Order{Who: o.Who, Why: o.Why})
	return err == nil, err
}

// EndRestore declares that the replay has caught up. If a service has only suspected a restore, it declares that nothing was lost.
type EndRestore struct{ Order }

// Arguments implements [Action].
func (EndRestore) Arguments() []string { return []string{"restore", "end"} }

// RestoreEnded is the result of [EndRestore].
type RestoreEnded struct {
	// OnlySuspected means that no restore was under way. The other fields are then zero.
	OnlySuspected bool
	Began         time.Time
	// Delayed counts the delayed messages that the restore has held.
	Delayed int64
	Replays []Replay
	// SinceBackup is how far back an export must reach, or zero if that is unknown.
	SinceBackup time.Duration
	// Left is what is still to be done before the end.
	Left triage.RestoreLeft
	// Unrewound are the consumers that have not started since it began. Only Do sets it.
	Unrewound []string
}

// Replay says how far a consumer has come.
type Replay struct {
	Consumer string
	// Reached is the time up to which it has finished its messages, or zero if that is unknown. Seen is when a process has found that out.
	// Where the broker does not tell, Reached is the time of its latest message.
	Reached, Seen time.Time
	// Unread is nil if nobody knows.
	Unread *int64
}

// ErrUnchecked means that a restore can't end yet.
var ErrUnchecked = errors.New("a consumer has not checked its last messages")

// Plan returns how far the replay has come. Its errors include [servicestate.ErrNoRestore] and [ErrUnchecked].
func (EndRestore) Plan(ctx context.Context, st *roles.Store) (RestoreEnded, error) {
	if err := cmp.Or(needRole(st.Clock), needRole(st.Contracts), needRole(st.StateReader), needRole(st.Watched)); err != nil {
		return RestoreEnded{}, err
	}
	var facts triage.Facts
	err := facts.FindRestore(ctx, st)
	restore := facts.Restore
	switch {
	case err != nil:
		return RestoreEnded{}, err
	case !restore.Open && restore.Sign == "" && restore.AwaitsVerdict(ctx, st):
		return RestoreEnded{}, fmt.Errorf("%w: the database has a new server, so start the services, and try again once they have checked it", ErrUnchecked)
	case !restore.Open && restore.Sign == "":
		return RestoreEnded{}, servicestate.ErrNoRestore
	case len(restore.Check.Rereading) > 0 && restore.Sign != "":
		return RestoreEnded{}, fmt.Errorf("%w: the database seems to have gone back, so stop the services, and begin again with %s; if nothing was lost, let those of %q run first",
			ErrUnchecked, Mention(BeginRestore{}), restore.Check.Rereading)
	case len(restore.Check.Rereading) > 0:
		return RestoreEnded{}, fmt.Errorf("%w: the database has a new server, so let the services of %q run first", ErrUnchecked, restore.Check.Rereading)
	case !restore.Open:
		return RestoreEnded{OnlySuspected: true}, nil
	}
	state, err := st.StateReader.State(ctx)
	if err != nil {
		return RestoreEnded{}, err
	}
	ended := RestoreEnded{Began: restore.Until, Delayed: state.Delayed}
	if facts.Whole, err = st.Watched.Overview(ctx); err != nil {
		return ended, err
	}
	if facts.Reports, err = triage.ReportsOf(ctx, st, "", store.ReportsCurrent); err != nil {
		return ended, err
	}
	if !restore.From.IsZero() {
		ended.SinceBackup = facts.Whole.Now.Sub(restore.From).Truncate(time.Hour) + 2*time.Hour
	}
	err = errors.Join(facts.FindStandings(ctx, st), facts.FindUnbooked(ctx, st))
	ended.Replays, ended.Left = replaysIn(facts), facts.RestoreLeft()
	if err == nil && len(ended.Left.Unchecked) > 0 {
		err = fmt.Errorf("%w: %v, with %s", ErrUnchecked, ended.Left, Mention(BeginRestore{}))
	} else if unrewound := restore.Unrewound(facts.Standings); err == nil && len(unrewound) > 0 {
		err = fmt.Errorf("%w: start the services of %q, or retire those consumers", ErrUnchecked, unrewound)
	}
	return ended, err
}

// replaysIn returns those of all consumers, by name. A fact from the backup says nothing about the replay.
func replaysIn(facts triage.Facts) []Replay {
	all := make(map[string]Replay)
	for _, one := range facts.Whole.Consumers {
		if !one.Shadow && !one.SeenAt.IsZero() {
			all[one.Name] = Replay{Consumer: one.Name, Reached: one.SeenAt.Add(-one.Behind), Seen: one.SeenAt}
		}
	}
	for name, fact := range facts.Standings {
		one := all[name]
		switch one.Consumer = name; {
		case fact.At.IsZero():
			continue
		case fact.At.Before(facts.Restore.Until):
			one.Reached, one.Seen = time.Time{}, time.Time{}
		case fact.Finished.IsZero():
			one.Unread = fact.UnreadAt(facts.Whole.Now)
		default:
			one.Reached, one.Seen, one.Unread = fact.Finished, fact.At, fact.UnreadAt(facts.Whole.Now)
		}
		all[name] = one
	}
	return slices.SortedFunc(maps.Values(all), func(a, b Replay) int { return cmp.Compare(a.Consumer, b.Consumer) })
}

// Do lets all that was held go on. It returns the errors of Plan.
func (a EndRestore) Do(ctx context.Context, st *roles.Store) (RestoreEnded, error) {
	ended, err := a.Plan(ctx, st)
	if err == nil && !ended.OnlySuspected {
		err = moveDue(ctx, st)
	}
	if err != nil {
		return ended, err
	}
	now, err := st.Clock.Now(ctx)
	if err != nil {
		return ended, err
	}
	if ended.Unrewound, err = servicestate.EndBackup(ctx, st); err != nil {
		return ended, err
	}
	return ended, servicestate.EndRestore(ctx, st, now)
}

// movedAtOnce keeps each transaction short.
const movedAtOnce = 1000

// moveDue puts the delayed messages that are due into the outbox. A relay takes them for old only if they are there in time.
func moveDue(ctx context.Context, st *roles.Store) error {
	outbox := st.Outbox
	for more := outbox != nil && servicestate.CanHoldRestore(st); more; {
		moved, err := outbox.MoveDue(ctx, movedAtOnce)
		if err != nil {
			return err
		}
		more = moved > 0
	}
	return nil
}
