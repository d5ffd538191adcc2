package consumer

import (
	"context"
	"log/slog"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

const (
	// noteTimeout is short, since the ack of a stale message waits for its note.
	noteTimeout = 2 * time.Second
	// notePause is how long no stale message is noted after an error.
	notePause = time.Minute
)

// tellStale logs a stale message, and counts it in the store for operators. Its outcome does not depend on that.
func (c *core) tellStale(ctx context.Context, claim store.Claim) {
	facts := []any{"entity", dedup.ClaimID(claim.Entity).String(), "claim", claim.ID.String()}
	c.logFault(ctx, slog.LevelInfo, "message is stale, and is acked without running",
		append(facts, c.roles.next("versions", "list", "--consumer", c.config.Name)...)...)
	noting, has := c.store.(store.Staleness)
	if failed := c.voice.unnoted.Load(); !has || failed != nil && time.Since(*failed) < notePause {
		return
	}
	recording, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteTimeout)
	defer cancel()
	if err := noting.NoteStale(recording, claim); err != nil {
		c.voice.unnoted.Store(new(time.Now()))
		c.logFault(ctx, slog.LevelInfo, "stale messages are not counted in the store", "error", err)
	}
}
