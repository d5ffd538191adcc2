package deployment

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// While a deployment runs, its contract learns that it is alive, and which types it has had.

// Renew says that this deployment still runs, with or without messages, until ctx ends.
func (r *Deployment) Renew(ctx context.Context) {
	beat := time.NewTicker(contract.RenewEvery)
	defer beat.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-beat.C:
			r.RenewOnce(ctx)
		case <-r.Firsts:
			r.NoteTypes(ctx)
		}
	}
}

// RenewOnce gives one sign of life, and learns those of others.
func (r *Deployment) RenewOnce(ctx context.Context) {
	if read := r.amend(ctx, askTimeout, r.renew); !read.at.IsZero() {
		r.peers.advance(read.at)
		r.positions.lookWith(read)
	}
	r.Refresh(ctx)
}

// SignOff says that this process has ended. If that fails, others notice its silence.
func (r *Deployment) SignOff(ctx context.Context) {
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), noticeWithin)
	defer cancel()
	if r.server.on.ID() != "" { // only this process can look for its last commits
		_ = r.followServer(last, cmp.Or(r.Apart, r.Store), func() {})
	}
	looked := r.look(last, r.Apart, stopped, reading{}, r.positions.consumers...)
	r.amend(context.WithoutCancel(ctx), noticeWithin, func(ctx context.Context, all contracts, now time.Time) error {
		err := r.changeOwn(ctx, all, func(c *contract.Contract, w *Consumer) { c.Stop(w.Terms, now) })
		for _, one := range r.positions.consumers {
			if _, has := looked[one.Name]; !has && r.positions.broker != nil { // without its broker too, or it would pass for silent
				_, _, _ = servicestate.StandingOf(one.Name).Change(ctx, r.Apart, func(f *servicestate.Standing) error { f.SetReader(r.positions.process, false); return nil })
			}
		}
		return err
	})
}

// amend applies a change to the contracts until it meets no other, and returns what it has read. After a failure that is
// zero: the consumers report an outage.
func (r *Deployment) amend(ctx context.Context, timeout time.Duration, change func(context.Context, contracts, time.Time) error) reading {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for len(r.Consumers) > 0 {
		all, now, err := r.readAt(ctx, r.Apart, false)
		if err == nil {
			err = change(ctx, all, now)
		}
		if err == nil {
			return reading{all, now}
		} else if !errors.Is(err, store.ErrConflict) {
			break
		}
	}
	return reading{}
}

// changeOwn edits the contracts of the service's consumers, and notes the types that each has had.
func (r *Deployment) changeOwn(ctx context.Context, all contracts, edit func(*contract.Contract, *Consumer)) (err error) {
	for _, one := range r.Consumers {
		if err == nil && !one.Observes {
			err = all.change(ctx, r.Apart, one.Name, func(c *contract.Contract) {
				if edit(c, one); one.Dispatcher != nil && c.IsSigned() {
					c.Note(one.Dispatcher.Had()...)
				}
			})
		}
	}
	return err
}

// NoteTypes tells the contracts which types each consumer has had.
func (r *Deployment) NoteTypes(ctx context.Context) {
	r.amend(ctx, askTimeout, func(ctx context.Context, all contracts, _ time.Time) error {
		return r.changeOwn(ctx, all, func(*contract.Contract, *Consumer) {})
	})
}

// renew gives a sign of life, and asks the other consumers of its topics for one.
func (r *Deployment) renew(ctx context.Context, all contracts, now time.Time) error {
	err := r.changeOwn(ctx, all, func(c *contract.Contract, w *Consumer) {
		if !c.IsSigned() { // as after a restore
			c.Reading = w.began
		}
		c.RulesAccepted = w.began != contract.Strict // a restore loses that, and so does a process of v0.7.0
		for _, topic := range c.Renew(w.Terms, now) {
			w.Logger.WarnContext(ctx, "the consumer's last deployment on another topic has ended: what is left there is not handled", "consumer", w.Name, "topic", topic)
		}
		own := &c.Deployments[c.Find(w.Terms)]
		if !own.Pauses { // a restore has lost it
			sagas := w.sagas(servicestate.SagaLinks{}, now)
			own.Pauses, own.Backlog, own.Commands, own.Answers = r.follows, w.backlog, sagas.Commands, sagas.Answers
		}
	})
	for _, name := range slices.Sorted(maps.Keys(all.byName)) {
		if err == nil && r.named(name) == nil {
			err = all.change(ctx, r.Apart, name, func(c *contract.Contract) {
				for _, one := range r.Consumers {
					c.Ask(one.Terms, now)
				}
			})
		}
	}
	return err
}

// RanUntil returns [contract.Contract.RanUntil] for each consumer that has such a time. Call it before SignAll.
func (r *Deployment) RanUntil(ctx context.Context) (map[string]time.Time, error) {
	until := make(map[string]time.Time)
	if len(r.Consumers) == 0 {
		return until, nil
	}
	all, err := readContracts(ctx, r.Store, true)
	if err != nil {
		return nil, err
	}
	for _, one := range r.Consumers {
		at := all.of(one.Name).RanUntil(one.Terms)
		if _, observes := all.observers[one.Name]; !at.IsZero() && !observes && !one.Observes && all.reports[one.Name].At.Before(at) { // or it has run on a router since
			until[one.Name] = at
		}
	}
	return until, nil
}
