package deployment

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// On a new incarnation, a consumer on a log reads again from its stored position, before it reads anything else.

const (
	// triesAtOnce is how many consumers ask their store and their broker at the same time.
	triesAtOnce = 8
	// mostRefusals is how often a broker that answers may refuse a rewind.
	mostRefusals = 3
)

var (
	errUnchecked  = errors.New("the store has another server, which is still to be checked")
	errOthersTurn = errors.New("another process rewinds the group")
)

// revoke stops the looks at a consumer until its check, and its subscription too if that reads a log.
func (c *Consumer) revoke(isOnLog bool) {
	if c.checkedOn.Store(nil); isOnLog {
		c.Admission.Revoke()
		c.sighted.Store(nil)
	}
}

// checkConsumers lets each consumer go on as soon as it is checked. It returns when all are, or ctx has ended.
func (r *Deployment) checkConsumers(ctx context.Context, on servicestate.Incarnation, isNew bool) {
	var checking sync.WaitGroup
	seats := make(chan struct{}, triesAtOnce)
	for _, consumer := range r.Consumers {
		check := consumerCheck{r: r, c: consumer, st: on.Pin(r.Store), on: on, isNew: isNew, began: time.Now()}
		checking.Go(func() {
			if consumer.Admission.AwaitLeft(ctx) && (r.brokerOf(consumer).Positioned == nil || check.repeat(ctx, seats)) {
				consumer.checkedOn.Store(&on)
				consumer.Admission.Grant()
			}
		})
	}
	checking.Wait()
	r.LookSoon()
}

// consumerCheck is the check of one consumer on one incarnation.
type consumerCheck struct {
	r     *Deployment
	c     *Consumer
	st    *roles.Store // pinned to on
	on    servicestate.Incarnation
	isNew bool // as in server

	began, inUseSince time.Time
	refusals          int
}

// repeat tries until the consumer is checked. It reports false if ctx ends first.
func (k *consumerCheck) repeat(ctx context.Context, seats chan struct{}) bool {
	for ctx.Err() == nil {
		seats <- struct{}{}
		err := k.try(ctx)
		if <-seats; err == nil {
			return true
		}
		if time.Since(k.began) > membersGoWithin && ctx.Err() == nil {
			k.r.faults.Log(ctx, k.c.Logger, slog.LevelError, "check", "consumer waits until it can read its last messages again", "consumer", k.c.Name, "error", err)
		}
		deadline.Sleep(ctx, rewindEvery)
	}
	return false
}

// try returns nil if the consumer's stored position belongs to the incarnation.
func (k *consumerCheck) try(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, rewindLease*2/3)
	defer cancel()
	record, now := servicestate.StandingOf(k.c.Name), k.r.StoreNow().UTC()
	fact, revision, err := record.Read(ctx, k.st)
	switch {
	case err != nil:
		return err
	case fact.Incarnation == k.on.ID(), fact.Incarnation == "" && !k.isNew:
		k.r.expectAcked(k.c, k.on, fact.Reread)
		return nil
	case fact.Reread.By != k.r.server.answer.Process && now.Before(fact.Reread.Until):
		return errOthersTurn
	}
	if fact.At.IsZero() || fact.Topic != k.c.Terms.Topic || fact.Group != k.c.Terms.Group { // the store is older than the consumer's first look
		first := cmp.Or(k.c.firstFact.Load(), &servicestate.Standing{Topic: k.c.Terms.Topic, Group: k.c.Terms.Group})
		fact.Topic, fact.Group, fact.At, fact.Unread, fact.Mark = first.Topic, first.Group, first.At, first.Unread, first.Mark
		if first.Unread != nil { // an earlier process has read before that
			fact.Unchecked = now
		}
	}
	obstacle, err := k.rewind(ctx, &fact, func() error {
		fact.Reread.By, fact.Reread.Until, revision = k.r.server.answer.Process, now.Add(rewindLease), revision+1
		return record.Save(ctx, k.st, fact, revision-1)
	})
	if err != nil {
		return err
	}
	if fact.Incarnation, fact.Reread = k.on.ID(), (servicestate.Reread{Acked: fact.Reread.Acked, Noticed: now}); obstacle != nil {
		k.c.Logger.InfoContext(ctx, "the database has a new server, and this consumer can't read its last messages again", "consumer", k.c.Name, "why", obstacle.Error())
		fact.Reread, fact.Unchecked = servicestate.Reread{}, now
	}
	if err := record.Save(ctx, k.st, fact, revision); err != nil {
		return err
	}
	k.r.expectAcked(k.c, k.on, fact.Reread)
	return nil
}

// rewind moves the group back to the position in fact, or returns the obstacle that no later try would pass. It adds what the group had acked
// to fact, and calls reserve before the rewind hides that.
func (k *consumerCheck) rewind(ctx context.Context, fact *servicestate.Standing, reserve func() error) (obstacle, err error) {
	log, c := k.r.Broker.Log, k.c
	group, err := log.Standing(ctx, c.Terms.Group, c.Terms.Topic, horizon.Mark{})
	if err != nil && fact.At.IsZero() && time.Since(k.began) > membersGoWithin { // it may lack the right to ask
		return err, nil
	} else if err != nil {
		return nil, err
	}
	if group.Members != nil && *group.Members > 0 && !c.SharesGroup && !c.Observes { // a member may still commit what the former server had
		if k.inUseSince = cmp.Or(k.inUseSince, time.Now()); time.Since(k.inUseSince) > membersGoWithin {
			return horizon.ErrInUse, nil
		}
		return nil, horizon.ErrInUse
	}
	acked := fact.Beyond(group.Mark.Next)
	for partition, next := range fact.Beyond(fact.Reread.Acked) { // an earlier try may have rewound it
		acked[partition] = max(acked[partition], next)
	}
	if group.Unread == nil || *group.Unread == 0 && len(acked) == 0 {
		return nil, nil
	}
	to, obstacle, err := k.target(ctx, *fact)
	if obstacle != nil && len(acked) == 0 || errors.Is(obstacle, errNeverRead) {
		return nil, nil
	} else if obstacle != nil || err != nil {
		return obstacle, err
	}
	fact.Reread.Acked = acked
	if err := reserve(); err != nil {
		return nil, err
	}
	if _, err = log.Rewind(ctx, c.Terms.Group, c.Terms.Topic, to); err == nil {
		c.Logger.InfoContext(ctx, "the database has a new server, so the consumer reads its last messages again", "consumer", c.Name)
	} else if k.refusals++; errors.Is(err, horizon.ErrNoLog) || k.refusals >= mostRefusals && !errors.Is(err, horizon.ErrInUse) {
		return err, nil
	}
	return nil, err
}

var errNeverRead = errors.New("the group has no position")

// target returns the position from which the consumer can safely read again.
func (k *consumerCheck) target(ctx context.Context, fact servicestate.Standing) (to horizon.Position, obstacle, err error) {
	c := k.c
	if fact.At.IsZero() {
		switch _, err := k.r.Broker.Log.Position(ctx, c.Terms.Group, c.Terms.Topic, time.Time{}); {
		case errors.Is(err, horizon.ErrHasPosition):
			return to, errors.New("its group has a position, and the database does not know it"), nil
		case err == nil, errors.Is(err, horizon.ErrNoLog):
			return to, errNeverRead, nil
		default:
			return to, nil, err
		}
	}
	to = horizon.Position{Within: fact.Mark.Topic, Offsets: maps.Clone(fact.Mark.Next), Time: fact.Finished}
	if start := c.startPoint(); fact.Unread == nil && (start.Offsets != nil || !start.Time.IsZero()) { // its group was still to be placed
		to = start
	}
	signed, _, err := servicestate.Record[contract.Contract](c.Name).Read(ctx, k.st)
	switch otherKeys := signed.OtherKeysUntil(c.Terms, k.r.StoreNow()); {
	case err != nil:
	case c.Observes, c.SharesGroup:
		obstacle = errors.New("it observes, or shares its group with other databases")
	case !otherKeys.IsZero() && !otherKeys.Before(fact.Finished):
		obstacle = errors.New("its keys have changed since its stored position")
	case fact.IsOutdatedBy(signed.Seen()):
		obstacle = errors.New("it has run without storing its position")
	}
	return to, obstacle, err
}

// expectAcked lets the engine of a consumer recognise the messages that it reads again.
func (r *Deployment) expectAcked(c *Consumer, on servicestate.Incarnation, reread servicestate.Reread) {
	if len(reread.Acked) == 0 {
		c.Recheck.Store(nil)
		return
	}
	c.Recheck.Store(&feedback.Recheck{Acked: reread.Acked, Noticed: reread.Noticed, Spread: servicestate.AnswerWithin, Lose: func(ctx context.Context) error {
		isNews, err := servicestate.ProveLoss(ctx, r.Apart, on, r.StoreNow())
		r.Store.Fence.Outdate()
		r.tellLoss(ctx, isNews)
		return err
	}})
}
