package deployment

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/store"
)

// Where a new consumer begins is decided once, by its first process, and stored before that signs or subscribes.

// Outset is how a program wants a new consumer to begin. Its fields are as in oncebox.Settings.
type Outset struct {
	StartNow  bool
	StartAt   time.Time
	Rebuilds  string
	Republish bool
}

// Setting names the field that asks for something, or returns "" if none does.
func (o Outset) Setting() string {
	switch {
	case o.Rebuilds != "":
		return "Rebuilds"
	case o.StartNow:
		return "StartNow"
	case !o.StartAt.IsZero():
		return "StartAt"
	}
	return ""
}

func outsetOf(consumer string) servicestate.Record[outset] {
	return servicestate.Record[outset](servicestate.NameOutset + consumer)
}

// outset is how a consumer has begun.
//
// Invariant: it is stored in JSON.
type outset struct {
	Broker   string           `json:"broker"`
	Topic    string           `json:"topic"`
	Position horizon.Position `json:"position,omitzero"`
	// From is roughly the time of that position, and Decided when it was stored.
	From    time.Time `json:"from,omitzero"`
	Decided time.Time `json:"decided"`
	// Lineage is nil unless it is a rebuild.
	Lineage *rebuild.Lineage `json:"lineage,omitempty"`
	// Sender is as in [rebuild.Lineage].
	Sender string `json:"sender,omitempty"`
}

// Begin sets the Position, Gate and Lineage of each consumer. Call it before SignAll.
// A new rebuild waits here until running processes know of it.
func (r *Deployment) Begin(ctx context.Context) error {
	if len(r.Consumers) == 0 {
		return nil
	}
	err := r.begin(ctx)
	if err == nil {
		err = r.rewindAll(ctx)
	}
	if err == nil {
		err = r.checkAtStart(ctx)
	}
	if err == nil {
		r.beginLooking(ctx)
	}
	if err == nil && r.server.state.Check.IsOpen() {
		_ = r.seekVerdict(ctx, r.Store) // WatchServer goes on with it
	}
	return err
}

func (r *Deployment) begin(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout+servicestate.ObeyedWithin)
	defer cancel()
	all, now, err := r.settleOutsets(ctx)
	if err != nil || r.Store.Lifecycle == nil {
		return err
	}
	state, err := servicestate.ChangeLifecycle(ctx, r.Store, func(s servicestate.Lifecycle) { r.enterRebuilds(s, all, now) })
	if err != nil {
		return mistake.Within("database", err)
	}
	if err := r.refuseReplaced(state, all); err != nil {
		return err
	}
	if r.follows = r.Broker.Pausable != nil || len(r.Consumers) > 0 && len(atBroker(r.Consumers)) == 0; !r.follows {
		return r.refusePaused(state)
	}
	if err := r.readAllDrops(ctx, r.Store, state); err != nil {
		return mistake.Within("database", err)
	}
	r.obey(ctx, state)
	var wait time.Duration
	for _, one := range r.Consumers {
		asking, cancel := context.WithTimeout(ctx, noticeWithin)
		one.backlog = r.brokerOf(one).Pausable.Backlog(asking, one.Terms.Topic)
		cancel()
		wait = max(wait, one.announceRebuild(ctx, state, now))
	}
	deadline.Sleep(ctx, wait)
	return nil
}

// settleOutsets returns the contracts with the outset of each consumer that asks for one.
func (r *Deployment) settleOutsets(ctx context.Context) (all contracts, now time.Time, err error) {
	if all, now, err = r.readAt(ctx, r.Store, true); err == nil {
		r.replay, err = replayIn(all)
	}
	if err != nil {
		return all, now, mistake.Within("database", err)
	}
	var wrong []error
	for _, one := range r.Consumers {
		if seen := all.of(one.Name).Seen(); r.brokerOf(one).Runs && !seen.IsZero() {
			one.caughtUp = time.Now().Add(min(now.Sub(seen), mostCatchUp))
		}
		err := r.decideOutset(ctx, all, one, now)
		if errors.Is(err, store.ErrConflict) || errors.Is(err, horizon.ErrHasPosition) { // another process may have been faster
			if fresh, failed := readContracts(ctx, r.Store, false); failed == nil && fresh.outsets[one.Name] != nil {
				all.outsets[one.Name], err = fresh.outsets[one.Name], nil
			}
		}
		if one.outset = all.outsets[one.Name]; one.outset != nil && one.outset.isIn(one.Terms) {
			one.Position, one.Skips = one.outset.Position, one.outset.startAt()
		}
		wrong = append(wrong, mistake.Within(mistake.Consumer(one.Name), mistake.Within(one.Outset.Setting(), err)))
	}
	return all, now, errors.Join(wrong...)
}

var errNoLog = errors.New("this broker keeps no log of what was read, as Kafka, NATS and Postgres do: a new queue gets only new messages, " +
	"and a program's own loop or subscriber decides where that begins")

// decideOutset stores the outset of a consumer, if it is new and asks for one.
func (r *Deployment) decideOutset(ctx context.Context, all contracts, d *Consumer, now time.Time) (err error) {
	asked, stored := d.Outset, all.outsets[d.Name]
	log := r.brokerOf(d).Log
	_, observed := all.observers[d.Name]
	hasRun := stored != nil || observed || all.of(d.Name).Last() != nil || all.of(d.Name).IsSigned()
	// A service that has run on the backup before the restore was begun may have taken the group of a lost first start for an older one.
	isMisled := stored != nil && stored.From.IsZero() && r.replay.isOpen && !r.replay.from.IsZero() && stored.Decided.After(r.replay.from) && !d.SharesGroup
	hasRun = hasRun && !isMisled
	switch {
	case asked.Setting() == "":
		return nil
	case log == nil:
		return errNoLog
	case asked.Rebuilds != "" && hasRun && (stored == nil || stored.Lineage == nil || stored.Lineage.Earlier[0] != asked.Rebuilds):
		return errors.New("this consumer has run before, and would skip the messages that it has claims for: give the rebuild a new name")
	case hasRun && (stored == nil || !stored.isIn(d.Terms) || !asked.StartAt.IsZero() && !asked.StartAt.Equal(stored.From)):
		d.tellIgnored(ctx, "it has run before")
		return nil
	case hasRun:
		return nil
	case asked.StartAt.After(now.Add(time.Minute)):
		return errors.New("StartAt is in the future")
	case asked.StartNow && r.replay.isOpen:
		return errors.New("a restore is under way, and its backup lacks this consumer's start point: " +
			"set StartAt in its place, to the time of its first start; if it is new, that is now")
	}
	made := &outset{Broker: d.Terms.Broker, Topic: d.Terms.Topic, From: asked.StartAt, Decided: now}
	if asked.StartNow {
		made.From = now
	}
	made.Position, err = log.Position(ctx, d.Terms.Group, made.Topic, asked.StartAt)
	if errors.Is(err, horizon.ErrHasPosition) && r.replay.isOpen && !r.replay.until.IsZero() && !d.SharesGroup { // from after the backup, and it is about to be rewound
		err = nil
	}
	keeps := errors.Is(err, horizon.ErrHasPosition)
	switch {
	case keeps && asked.Rebuilds != "":
		return fmt.Errorf("%w, and would skip messages: Configure a new Group", err)
	case keeps:
		made.From, err = time.Time{}, nil
	case err == nil && asked.Rebuilds != "":
		err = r.planRebuild(ctx, all, d, log, made)
	}
	if err != nil {
		return err
	}
	var revision int64
	if isMisled {
		_, revision, _ = outsetOf(d.Name).Find(all.records) // it has been decoded
	}
	if err := outsetOf(d.Name).Save(ctx, r.Store, *made, revision); err != nil {
		return err
	}
	if all.outsets[d.Name] = made; keeps {
		d.tellIgnored(ctx, horizon.ErrHasPosition.Error())
	} else {
		d.Logger.InfoContext(ctx, "new consumer has stored where it begins", "consumer", d.Name, "from", made.fromText(), "rebuilds", cmp.Or(asked.Rebuilds, "nothing"))
	}
	return nil
}

// startAt returns the StartAt that has decided it, or zero. With StartNow only the position counts: an open transaction has earlier
// timestamps, and so may a producer whose clock is behind.
func (o *outset) startAt() time.Time {
	if o.From.Equal(o.Decided) {
		return time.Time{}
	}
	return o.From.Truncate(time.Millisecond) // as Kafka's timestamps are
}

func (o *outset) isIn(terms contract.Terms) bool {
	return terms.ReadsAs(contract.Terms{Broker: o.Broker, Topic: o.Topic})
}

func (o *outset) fromText() string {
	if o.From.IsZero() {
		return "the start of its topic"
	}
	return o.From.UTC().Format(time.RFC3339)
}

func (c *Consumer) tellIgnored(ctx context.Context, why string) {
	c.Logger.WarnContext(ctx, "StartNow and StartAt are only for a new consumer: this one goes on where its group is", "consumer", c.Name, "why", why)
}
