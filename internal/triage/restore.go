package triage

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// FindRestore sets Restore.
func (f *Facts) FindRestore(ctx context.Context, st *roles.Store) (err error) {
	if servicestate.CanHoldRestore(st) {
		f.Restore, err = servicestate.LoadRestore(ctx, st)
	}
	return err
}

func (f Facts) ofRestore() (needs []Need) {
	if f.Restore.Sign != "" {
		needs = append(needs, GoneBack.state("database", f.Restore.Noticed, f.Restore.Sign+"; payments, jobs, delayed messages and timeouts wait for an operator"))
	}
	if f.Restore.Open && f.Restore.Lost {
		needs = append(needs, FailoverLoss.state("database", f.Restore.Until))
	}
	if names := f.Restore.Unchecked(f.Standings); len(names) > 0 {
		needs = append(needs, FailedOver.state("database", f.Restore.Until, quoted(names)))
	} else if check := f.Restore.Check; check.IsOverdue(f.Whole.Now) {
		needs = append(needs, FailedOver.state("database", check.Noticed, "services that don't run"))
	}
	if f.Restore.Open {
		open := OpenRestore.state("database", f.Restore.Until, f.Outbox.Delayed)
		open.What += "; " + f.RestoreLeft().String()
		needs = append(needs, open)
	}
	return needs
}

// RestoreLeft is what stands between an open restore and its end.
type RestoreLeft struct {
	// Replaying are the consumers that are not known to have finished all from before the restore, and Untold those whose broker can't tell.
	Replaying, Untold []string
	// Unwatched are the consumers of messages for which no service asks a broker, as in a loop. Nobody rewinds them, or sees their replay.
	// Observing are those of them that skip no duplicate.
	Unwatched, Observing []string
	// Unchecked are those that could not read again what a failover has lost.
	Unchecked []string
	// FirstMinute is for how long new payments are still held.
	FirstMinute time.Duration
	// Holding are the consumers with records whose outcome is unknown, and Unbooked those where all of these are known to be paid.
	Holding, Unbooked []string
	// Sign says why the store seems to have gone back once more, or is empty.
	Sign string
}

// RestoreLeft needs Whole, Reports, Restore, Standings and Unbooked.
func (f Facts) RestoreLeft() (left RestoreLeft) {
	left.Sign = f.Restore.Sign
	left.Unchecked = f.Restore.Unchecked(f.Standings)
	left.FirstMinute = max(f.Restore.Until.Add(age.Skew).Sub(f.Whole.Now), 0)
	for _, name := range slices.Sorted(maps.Keys(f.Standings)) {
		switch fact := f.Standings[name]; {
		case fact.At.IsZero(), fact.HasReplayed(f.Restore.Until):
		case fact.At.Before(f.Restore.Until) && f.Restore.From.Sub(fact.At) > day: // it had ended before the backup
		case fact.At.After(f.Restore.Until) && fact.Unread != nil && fact.Finished.IsZero() && fact.Mark.Topic == "":
			left.Untold = append(left.Untold, name)
		default:
			left.Replaying = append(left.Replaying, name)
		}
	}
	for _, one := range f.Reports {
		name := one.Consumer.Name // a loop reports only while it gets messages, so an old report does not show that it had ended
		if one.Settings.Front == "messages" && !one.Settings.Retired && f.Standings[name].At.IsZero() && !slices.Contains(left.Unwatched, name) {
			if left.Unwatched = append(left.Unwatched, name); one.Consumer.Shadow {
				left.Observing = append(left.Observing, name)
			}
		}
	}
	slices.Sort(left.Unwatched)
	for _, one := range f.Whole.Consumers {
		switch paid, _ := f.unbookedOf(one); {
		case one.Unresolved == 0 || one.Shadow:
		case paid < one.Unresolved:
			left.Holding = append(left.Holding, one.Name)
		default:
			left.Unbooked = append(left.Unbooked, one.Name)
		}
	}
	return left
}

// String names the next step.
func (l RestoreLeft) String() string {
	if l.Sign != "" {
		return "the database seems to have gone back once more, so stop the services, and begin again"
	}
	if len(l.Unchecked) > 0 {
		return "what a failover may have lost is not replayed for " + quoted(l.Unchecked) + ", so stop the services, and begin again"
	}
	known, now, step := "the replay is over, so ", "now ", "end it once clients have stopped retrying"
	switch {
	case len(l.Replaying) > 0:
		known, step = "", "wait for the replay of "+quoted(l.Replaying)+", which must have started since, and not be paused"
	case len(l.Holding) > 0:
		if step = "reconcile the payments of " + quoted(l.Holding); l.FirstMinute > 0 {
			step += ", with an export that you take in " + Age(l.FirstMinute) + " or later, since new payments are held until then"
		}
	case len(l.Unbooked) > 0:
		step = "book the payments of " + quoted(l.Unbooked) + " by hand, and complete their records"
	case len(l.Untold) > 0:
		known, now, step = "", "", "end it once the senders of "+quoted(l.Untold)+" have sent again, and clients have stopped retrying"
	default:
		now = ""
	}
	if len(l.Observing) > 0 {
		step += ". But " + quoted(l.Observing) + " in observe mode repeats all that it reads again, so move that to exactly what your books lack"
	}
	if len(l.Unwatched) > 0 {
		return "no service replays for " + quoted(l.Unwatched) + ", so move each one's group back to before where it stood at the backup, " +
			"or have its senders send again; when you see that it has caught up, " + step
	}
	return known + now + step
}
