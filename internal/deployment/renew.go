//go:build ignore

package deployment

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/store"
)

// While a deployment runs, its contract learns that it is alive, and which types it has had.

// renewContracts says that this deployment still runs, with or without messages, until ctx ends.
func (r *run) renewContracts(ctx context.Context) {
	beat := time.NewTicker(contract.RenewEvery)
	defer beat.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-beat.C:
			r.renewOnce(ctx)
		case <-r.firsts:
			r.amend(ctx, startTimeout, r.noteTypes)
		}
	}
}

func (r *run) renewOnce(ctx context.Context) {
	if now := r.amend(ctx, startTimeout, r.renew); !now.IsZero() {
		r.peers.advance(now)
	}
	r.peers.refresh(ctx)
}

// signOff says that this process has ended. If that fails, others notice its silence.
func (r *run) signOff(ctx context.Context) {
	r.amend(context.WithoutCancel(ctx), noticeWithin, func(ctx context.Context, all contracts, now time.Time) error {
		return r.changeOwn(ctx, all, func(c *contract.Contract, w *wired) { c.Stop(w.terms, now) })
	})
}

// amend applies a change to the contracts until it meets no other, and returns the store's time then. After a failure that is
// zero: the consumers report an outage.
func (r *run) amend(ctx context.Context, timeout time.Duration, change func(context.Context, contracts, time.Time) error) time.Time {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for len(r.wired) > 0 {
		all, now, err := readAt(ctx, r.peers.store, false)
		if err == nil && all.unkept == nil {
			err = change(ctx, all, now)
		}
		if err == nil {
			return now
		} else if !errors.Is(err, store.ErrConflict) {
			break
		}
	}
	return time.Time{}
}

// changeOwn edits the contracts of the service's consumers, and notes the types that each has had.
func (r *run) changeOwn(ctx context.Context, all contracts, edit func(*contract.Contract, *wired)) (err error) {
	for _, one := range r.wired {
		if err == nil && one.signs() {
			err = all.change(ctx, r.peers.store, one.name, func(c *contract.Contract) {
				if edit(c, one); one.dispatcher != nil && c.IsSigned() {
					c.Note(one.dispatcher.had()...)
				}
			})
		}
	}
	return err
}

func (r *run) noteTypes(ctx context.Context, all contracts, _ time.Time) error {
	return r.changeOwn(ctx, all, func(*contract.Contract, *wired) {})
}

// renew gives a sign of life, and asks the other consumers of its topics for one.
func (r *run) renew(ctx context.Context, all contracts, now time.Time) error {
	err := r.changeOwn(ctx, all, func(c *contract.Contract, w *wired) {
		if !c.IsSigned() { // as after a restore
			c.Reading = w.began
		}
		for _, topic := range c.Renew(w.terms, now) {
			w.settings.Logger.WarnContext(ctx, "the consumer's last deployment on another topic has ended: what is left there is not handled", "consumer", w.name, "topic", topic)
		}
	})
	for _, name := range slices.Sorted(maps.Keys(all.byName)) {
		if err == nil && r.subscriberOf(name) == nil {
			err = all.change(ctx, r.peers.store, name, func(c *contract.Contract) {
				for _, one := range r.wired {
					c.Ask(one.terms, now)
				}
			})
		}
	}
	return err
}
