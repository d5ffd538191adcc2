package engine

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// probeTimeout bounds [Core.CanUseStore].
const probeTimeout = 3 * time.Second

// CanUseStore reports whether this process can take claims. A busy pool counts as usable. It commits nothing, and takes up to 3 s.
func (c *Core) CanUseStore(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	before, failing := c.breaker.answers(), c.breaker.pending()
	var err error
	switch {
	case failing && !c.leased: // a server that only reads would pass the others
		err = c.ask(ctx, func(ctx context.Context) error {
			_, err := c.tryClaim(ctx, dedup.Key{Scope: "oncebox asks for its store", ID: "probe"}, [16]byte{})
			return err
		})
	case c.roles.Probing != nil:
		err = servicestate.UnlessUnprepared(c.roles.Probing.Probe(ctx)) // claims may need other rights
	case c.roles.Watched != nil && (failing || c.roles.AllInUse() == 0):
		_, err = c.roles.Watched.Reports(ctx, 1)
		err = servicestate.UnlessUnprepared(err)
	}
	return err == nil || c.breaker.answers() != before || ctx.Err() == nil && !errors.Is(err, store.ErrUnavailable)
}

// tryClaim takes a claim in a lane, unless that is zero, and gives it back. It reports whether a message would have had to wait.
func (c *Core) tryClaim(ctx context.Context, key dedup.Key, lane [16]byte) (waits bool, err error) {
	d := c.newDelivery(Input{})
	if err := c.setKey(d, key); err != nil {
		return false, err
	}
	d.claim.Lane, d.claim.Wait = lane, 0
	unit, _, err := c.store.Begin(ctx, d.claim)
	if unit == nil {
		return err == nil, err
	}
	turns, has := unit.(store.Turns)
	waits = has && turns.Turn(0).Behind
	return waits, unit.Rollback(ctx)
}
