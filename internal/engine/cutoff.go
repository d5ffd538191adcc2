package engine

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// probeTimeout bounds [Prober.CanUseStore].
const probeTimeout = 3 * time.Second

// Prober finds out for all consumers of a service whether their process can use its store. It is safe for concurrent use.
type Prober struct {
	// Consumers have one store. Add all before the first question.
	Consumers []*Core

	// A probe may open a connection of its own, so one for each consumer would overload a database that is only slow.
	probes singleflight.Group
}

// CanUseStore reports whether the process can take the claims of a consumer. A busy pool counts as usable, and so does a store that
// answers any consumer's claim meanwhile. It commits nothing, and takes up to 3 s.
func (p *Prober) CanUseStore(ctx context.Context, c *Core) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	before, failing := p.answers(), c.breaker.pending()
	var err error
	switch {
	case failing && !c.leased: // a server that only reads would pass the others
		err = c.ask(ctx, func(ctx context.Context) error {
			_, err := c.tryClaim(ctx, dedup.Key{Scope: "oncebox asks for its store", ID: "probe"}, [16]byte{})
			return err
		})
	case c.roles.Probing != nil:
		err = p.share(ctx, c.roles.Probing.Probe)
	case c.roles.Watched != nil && (failing || c.roles.AllInUse() == 0):
		err = p.share(ctx, func(ctx context.Context) error {
			_, err := c.roles.Watched.Reports(ctx, 1)
			return err
		})
	}
	return !isSilence(ctx, err) || p.answers() != before
}

// isSilence reports whether a question has failed for lack of an answer.
func isSilence(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errors.Is(err, store.ErrUnavailable))
}

// share joins the probe that is under way, or begins one. It fails only if the store has not answered: claims may need other rights.
func (p *Prober) share(ctx context.Context, probe func(context.Context) error) error {
	select {
	case result := <-p.probes.DoChan("", func() (any, error) { return isSilence(ctx, servicestate.UnlessUnprepared(probe(ctx))), nil }):
		if silent, _ := result.Val.(bool); !silent {
			return nil
		}
	case <-ctx.Done():
	}
	return store.ErrUnavailable
}

// answers returns how often the store has answered the consumers' claims.
func (p *Prober) answers() (count int) {
	for _, consumer := range p.Consumers {
		count += consumer.breaker.answers()
	}
	return count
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
