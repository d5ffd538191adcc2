package engine

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"

	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/roles"
)

// CheckIsolation refuses a level that the store's transactions would not have.
func CheckIsolation(st *roles.Store, level sql.IsolationLevel) error {
	switch level {
	case sql.LevelDefault, sql.LevelReadCommitted:
		return nil
	case sql.LevelRepeatableRead, sql.LevelSerializable:
	default:
		return fmt.Errorf("Isolation: %v is none of sql.LevelReadCommitted, LevelRepeatableRead and LevelSerializable", level)
	}
	if level > st.Bounds().Isolation {
		return fmt.Errorf("Isolation: the store does not promise %v (store.Bounded): %w; write what must not change, or use Postgres", level, errors.ErrUnsupported)
	}
	return nil
}

// level returns that of the handler's transactions, as far as it is known.
func (c *Core) level() sql.IsolationLevel {
	if learned := sql.IsolationLevel(c.defaultLevel.Load()); learned > sql.LevelReadCommitted {
		return learned
	}
	return c.config.Isolation
}

// learnLevel gives deliveries the database's default level, unless the program has chosen one. Only its first success asks the store.
func (c *Core) learnLevel(ctx context.Context, deliveries ...*delivery) error {
	if c.config.Isolation != sql.LevelDefault || c.roles.Isolating == nil {
		return nil
	}
	if c.defaultLevel.Load() == 0 {
		var level sql.IsolationLevel
		if err := c.ask(ctx, func(ctx context.Context) (err error) {
			level, err = c.roles.Isolating.DefaultIsolation(ctx)
			return err
		}); err != nil {
			return err
		}
		c.defaultLevel.Store(int32(level)) //nolint:gosec // there are eight levels
	}
	for _, d := range deliveries {
		d.claim.Isolation = cmp.Or(d.claim.Isolation, c.level())
	}
	return nil
}

// levelOfWrites returns the level of a transaction that changes a record, and in which write runs unless that is nil.
func (c *Core) levelOfWrites(ctx context.Context, write func(ctx context.Context) error) (sql.IsolationLevel, error) {
	if write == nil {
		return sql.LevelDefault, nil
	}
	err := c.learnLevel(ctx)
	return c.level(), err
}

// followLevel gives the next run of a delivery the level for which its handler has asked by a statement, if err says so.
func (c *Core) followLevel(ctx context.Context, d *delivery, err error) {
	if asked, does := errors.AsType[*conflict.LevelError](err); does {
		d.claim.Isolation = asked.Next
		c.LogFault(ctx, slog.LevelWarn, "a handler sets its isolation level by a statement, and is run again at that level", "next", "set Isolation, so that one run is enough")
	}
}
