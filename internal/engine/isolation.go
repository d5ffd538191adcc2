package engine

import (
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

// followLevel gives the next run of a delivery the level for which its handler has asked by a statement, if err says so.
func (c *Core) followLevel(ctx context.Context, d *delivery, err error) {
	if asked, does := errors.AsType[*conflict.LevelError](err); does {
		d.claim.Isolation = asked.Next
		c.LogFault(ctx, slog.LevelWarn, "a handler sets its isolation level by a statement, and is run again at that level", "next", "set Isolation, so that one run is enough")
	}
}
