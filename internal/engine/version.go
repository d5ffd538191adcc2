package engine

import (
	"bytes"
	"context"
	"encoding/binary"
	"log/slog"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Only a message knows its version, and operators and a Reconciliation resolve a record without it.
//
// Invariant: callHolder and the layout of noteVersion are stored, and never change.

// callHolder begins the holder of a call, which has no version. No feedback.Place begins with an even byte.
const callHolder = "\x00call"

// mayHaveVersion reports whether a record in progress may be that of a message with a version.
func (l *Leased) mayHaveVersion(held store.HeldRecord) bool {
	return l.config.HasVersion && !bytes.HasPrefix(held.Holder[:], []byte(callHolder))
}

// noteVersion keeps the entity and version of an unknown outcome in its answer, which a message does not use.
func noteVersion(ending store.Ending) store.Ending {
	if ending.Class == dedup.ClassIndeterminate && ending.Entity != [16]byte{} {
		ending.Answer = store.Answer{Digest: binary.BigEndian.AppendUint64(ending.Entity[:], uint64(ending.Version))}
	}
	return ending
}

// unlessStale returns a reconciler's write, which fails with [store.ErrStale] if its record has an older version than the applied one.
//
// Invariant: it compares after the write. A later version that wrote the same rows first has committed by then.
func (l *Leased) unlessStale(ctx context.Context, held store.HeldRecord, write func(context.Context) error) func(context.Context) error {
	versions := l.roles.Versioned
	noted := held.Answer.Digest
	if write == nil || versions == nil || len(noted) != 16+8 {
		return write
	}
	return func(inside context.Context) error {
		if err := write(inside); err != nil {
			return err
		}
		asking, cancel := context.WithTimeout(ctx, settleTimeout)
		defer cancel()
		applied, has, err := versions.AppliedVersion(asking, [16]byte(noted))
		if err == nil && has && applied > int64(binary.BigEndian.Uint64(noted[16:])) {
			return store.ErrStale
		}
		return err
	}
}

// applyVersion records the version of a duplicate whose record an operator has completed. A store raises a version only
// with a claim, so it commits an empty one.
func (l *Leased) applyVersion(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) error {
	versions := l.roles.Versioned
	if versions == nil || e.verdict != dedup.Replay || e.claim.Entity == [16]byte{} || held.Record.LockVersion == 1 || held.Turn.Stale {
		return nil
	}
	return l.ask(ctx, func(ctx context.Context) error {
		if applied, has, err := versions.AppliedVersion(ctx, e.claim.Entity); err != nil || has && applied >= e.claim.Version {
			return err
		}
		unit, _, err := l.store.Begin(ctx, store.Claim{
			ID: dedup.NamespacedID(e.claim.ID, "oncebox version"), Consumer: e.claim.Consumer, Scope: e.claim.Scope,
			Entity: e.claim.Entity, Version: e.claim.Version, IdleTimeout: e.claim.IdleTimeout,
		})
		if err != nil || unit == nil { // another duplicate does it
			return err
		}
		defer func() { _ = unit.Rollback(ctx) }()
		return unit.Commit(ctx)
	})
}

const (
	// noteTimeout is short, since the ack of a stale message waits for its note.
	noteTimeout = 2 * time.Second
	// notePause is how long no stale message is noted after an error.
	notePause = time.Minute
)

// tellStale logs a stale message, and counts it in the store for operators. Its outcome does not depend on that.
func (c *Core) tellStale(ctx context.Context, claim store.Claim) {
	facts := []any{"entity", dedup.ClaimID(claim.Entity).String(), "claim", claim.ID.String()}
	c.LogFault(ctx, slog.LevelInfo, "message is stale, and is acked without running",
		append(facts, c.roles.Next("versions", "list", "--consumer", c.config.Name)...)...)
	noting := c.roles.Staleness
	if failed := c.voice.unnoted.Load(); noting == nil || failed != nil && time.Since(*failed) < notePause {
		return
	}
	recording, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteTimeout)
	defer cancel()
	if err := noting.NoteStale(recording, claim); err != nil {
		c.voice.unnoted.Store(new(time.Now()))
		c.LogFault(ctx, slog.LevelInfo, "stale messages are not counted in the store", "error", err)
	}
}
