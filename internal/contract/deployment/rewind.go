package deployment

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
)

// After a restore, the first process of a consumer moves its group back to where it stood at the backup. The others wait for that, since
// they would read on from the old position.

const (
	// rewindLease is how long a process has for one try, and membersGoWithin how long a broker may count killed ones as members.
	rewindLease, membersGoWithin = 30 * time.Second, 75 * time.Second
	rewindEvery                  = 500 * time.Millisecond
	// rewindWithin is for how long after the end a consumer that has not started since is still rewound.
	rewindWithin = 3 * 24 * time.Hour
)

// replay is a restore whose backup is noted. It is under way, or has ended too early.
type replay struct {
	from, until time.Time // zero for none
	// isOpen also holds for a restore that an earlier release has begun.
	isOpen bool
	isSure bool // as in servicestate.Backup
}

func replayIn(all contracts) (found replay, err error) {
	state, err := servicestate.FindRestore(all.records)
	if err != nil || !state.Open && time.Since(state.Ended) > rewindWithin {
		return found, err
	}
	noted, _, err := servicestate.BackupRecord.Find(all.records)
	if found.isOpen = state.Open; noted.For.Equal(state.Until) {
		found.from, found.until, found.isSure = state.From, state.Until, noted.Sure
	}
	return found, err
}

// rewindAll has the groups of all consumers rewound, if a restore is under way.
func (r *Deployment) rewindAll(ctx context.Context) error {
	log := r.Broker.Log
	if r.replay.until.IsZero() || log == nil {
		return nil
	}
	var wrong []error
	for _, one := range atBroker(r.Consumers) {
		if one.SharesGroup && !r.replay.isOpen {
			continue
		}
		if one.SharesGroup {
			one.Logger.WarnContext(ctx, "consumer is not rewound for the restore, since other databases have its group", "consumer", one.Name,
				"next", "stop their services, and rewind the group yourself")
		} else if place, err := r.rewind(ctx, log, one, r.replay); err != nil {
			wrong = append(wrong, mistake.Within(mistake.Consumer(one.Name), fmt.Errorf("rewind it for the restore: %w", err)))
		} else {
			one.Position, one.Newest = place.To, place.Newest
		}
	}
	return errors.Join(wrong...)
}

// rewind returns the place of a consumer once a process has rewound it.
func (r *Deployment) rewind(ctx context.Context, log horizon.Log, c *Consumer, to replay) (servicestate.Place, error) {
	process := rand.Text()[:8]
	for began := time.Now(); ; {
		place, err := r.takePlace(ctx, c, to, process)
		switch {
		case err != nil, place.Rewound:
			return place, err
		case place.By == process:
			if err = r.moveBack(ctx, log, c, to, place); err == nil {
				continue
			}
			if !errors.Is(err, horizon.ErrInUse) {
				return place, err
			} else if time.Since(began) > membersGoWithin {
				return place, fmt.Errorf("%w: stop the processes that have run before the restore was begun", err)
			}
		}
		if !deadline.Sleep(ctx, rewindEvery) {
			return place, ctx.Err()
		}
	}
}

// takePlace returns that of a consumer. Unless it is rewound or another process is at it, this one gets it.
func (r *Deployment) takePlace(ctx context.Context, c *Consumer, to replay, process string) (place servicestate.Place, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	now, err := r.Store.Clock.Now(ctx)
	if err != nil {
		return place, err
	}
	_, _, err = servicestate.BackupRecord.Change(ctx, r.Store, func(noted *servicestate.Backup) error {
		var isKnown bool
		if place, isKnown = noted.Places[c.Name]; !noted.For.Equal(to.until) || !isKnown && !to.isOpen { // the restore has ended
			place = servicestate.Place{Rewound: true, To: c.Position}
			return nil
		}
		if !isKnown || place.FromOutset || c.passesOutset(place) || place.Topic != "" && place.Topic != c.Terms.Topic {
			place = servicestate.Place{Topic: c.Terms.Topic, To: c.startPoint(), By: place.By, Until: place.Until}
		}
		if !place.Rewound && (place.By == process || now.After(place.Until)) {
			place.By, place.Until = process, now.Add(rewindLease).UTC()
		}
		if noted.Places == nil {
			noted.Places = make(map[string]servicestate.Place)
		}
		noted.Places[c.Name] = place
		return nil
	})
	return place, err
}

// passesOutset reports whether the margin of a place reaches back to before the consumer's StartNow.
func (c *Consumer) passesOutset(place servicestate.Place) bool {
	beganNow := c.outset != nil && c.Skips.IsZero() && (c.Position.Offsets != nil || !c.Position.Time.IsZero())
	return beganNow && !place.Rewound && !place.To.Time.IsZero() && place.To.Time.Before(c.outset.Decided)
}

// startPoint is where a consumer was to begin.
func (c *Consumer) startPoint() horizon.Position {
	at := c.Position
	if c.outset != nil && c.outset.isIn(c.Terms) && at.Time.IsZero() && at.Offsets == nil {
		at.Time = c.Skips
	}
	return at
}

// moveBack rewinds a group, and stores that.
func (r *Deployment) moveBack(ctx context.Context, log horizon.Log, c *Consumer, to replay, place servicestate.Place) error {
	asking, cancel := context.WithTimeout(ctx, rewindLease*2/3)
	defer cancel()
	begins, err := log.Rewind(asking, c.Terms.Group, c.Terms.Topic, place.To)
	switch {
	case errors.Is(err, horizon.ErrNoLog):
		c.Logger.WarnContext(ctx, "consumer can't be rewound for the restore", "consumer", c.Name, "why", err.Error(), "next", "have its senders send again")
	case err != nil:
		return err
	default:
		c.Logger.InfoContext(ctx, "consumer is rewound to where it stood at the backup", "consumer", c.Name)
	}
	var newest time.Time
	if outside := r.Broker.Positioned; outside != nil {
		newest, _ = outside.Newest(asking, c.Terms.Topic) // without it, the first minute is in doubt
	}
	if !to.isSure { // an operator who has deleted the group knows better
		begins = c.Position
	}
	return r.changePlace(asking, c, to.until, func(place *servicestate.Place) {
		*place = servicestate.Place{Topic: c.Terms.Topic, To: begins, Rewound: true, Newest: newest.UTC()}
	})
}

// changePlace edits that of a consumer, if the places are still those for a time.
func (r *Deployment) changePlace(ctx context.Context, c *Consumer, until time.Time, edit func(*servicestate.Place)) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, _, err := servicestate.BackupRecord.Change(ctx, r.Store, func(noted *servicestate.Backup) error {
		if place := noted.Places[c.Name]; noted.For.Equal(until) {
			if edit(&place); noted.Places == nil {
				noted.Places = make(map[string]servicestate.Place)
			}
			noted.Places[c.Name] = place
		}
		return nil
	})
	return err
}

// doubtOtherKeys sets OtherKeys. A replay begins before its backup was taken, and only claims tell which messages the backup has. After a
// change of keys they can't.
//
// Invariant: it needs only what outlasts the restore, since a paused consumer may replay long after the end.
func (c *Consumer) doubtOtherKeys(ctx context.Context, all contracts) {
	state, _ := servicestate.FindRestore(all.records) // Begin reports a damaged record
	if !state.Replays() || c.Observes {
		return
	}
	c.OtherKeys = all.of(c.Name).OtherKeysUntil(c.Terms, cmp.Or(state.From, state.Until))
	if c.OtherKeys.After(state.Until) {
		c.OtherKeys = state.Until
	}
	if state.Open && !c.OtherKeys.IsZero() && !c.OtherKeys.Before(state.From) {
		c.Logger.WarnContext(ctx, "the backup may have claims under other keys, so replayed messages from around it become dead letters", "consumer", c.Name,
			"until", c.OtherKeys.UTC().Format(time.RFC3339), "next", "look for the effect of each in your books before you let it run")
	}
}

// tellReplayed says when a consumer has finished all that is older than the restore.
func (r *Deployment) tellReplayed(ctx context.Context, c *Consumer, fact servicestate.Standing) (has bool) {
	if has = fact.HasReplayed(r.replay.until); has {
		c.Logger.InfoContext(ctx, "consumer has replayed what the restore has lost", "consumer", c.Name)
	}
	return has
}
