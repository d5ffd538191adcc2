package consumer

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/store"
)

// Setup mistakes are logged once, as early as possible: missing tables and privileges when the router
// starts, and a handler that writes outside its transaction on its first message.

const (
	// tablesMayCome is how long after starting its router a program may create the tables without a warning.
	tablesMayCome = 2 * time.Second
	// lookTimeout bounds the setup checks.
	lookTimeout = 15 * time.Second
)

// newPlace returns the place of a handler that is being wrapped. A router's first call starts the setup check.
func (c *core) newPlace() *routercheck.Place {
	at := c.places.Enter()
	if c.roles.watched != nil && at.OfRouter() {
		c.started.Do(func() { go c.lookForTables() })
	}
	return at
}

// lookForTables logs missing tables, because an idle program would otherwise look healthy. It returns by
// itself, immediately if the tables exist, and does not repeat what a message has already logged. Outages
// are logged when a message runs into them.
func (c *core) lookForTables() {
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	switch err := c.roles.checkSetup(ctx); {
	case err == nil, errors.Is(err, store.ErrUnavailable):
		return
	case !errors.Is(err, store.ErrNoTables):
		c.config.Logger.ErrorContext(ctx, "store is not set up for all that is to come; when it is, no restart is needed",
			"consumer", c.config.Name, "error", err)
		return
	}
	c.voice.store.Failed()
	if hold(ctx, tablesMayCome) != nil {
		return
	}
	if err := c.roles.checkSetup(ctx); errors.Is(err, store.ErrNoTables) && c.voice.store.Failed() {
		c.config.Logger.ErrorContext(ctx, "messages wait until the tables are there", "consumer", c.config.Name, "error", err)
	}
}

// warnOfWritesBeside runs after each COMMIT and logs if the store suspects a write outside the transaction.
func (c *core) warnOfWritesBeside(ctx context.Context, tx store.Batch) {
	watchful, is := unitRole[store.Watchful](tx)
	if !is {
		return
	}
	if seen, remedy := watchful.Aside(); seen != "" {
		c.config.Logger.WarnContext(ctx, "handler may write outside of its claim",
			"consumer", c.config.Name, "seen", seen,
			"risk", "after an error or a crash such a write is made again", "next", remedy)
	}
}
