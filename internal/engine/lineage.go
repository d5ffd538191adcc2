package engine

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

// A consumer and its rebuilds each handle every message, and the first to commit sends its events. Most read models send nothing, and
// must not pay for the question. So a handler runs muted if the last one had to, and the store is asked only if it has tried to send.
// If the answer differs, it runs again.
//
// Invariant: a message that another may handle too sends only in the transaction that takes the lineage's own claim on its key.

var (
	errOtherVoice = fmt.Errorf("%w: a rebuild has changed who sends the message's events", store.ErrConflict)
	errRivalSends = fmt.Errorf("%w: the consumer and its rebuild handle the message at once", store.ErrConflict)
)

// lineage returns nil unless the consumer is a rebuild, or has one.
func (c *Core) lineage() *rebuild.Lineage {
	if c.service.Lineage == nil {
		return nil
	}
	return c.service.Lineage.Load()
}

// inLineage returns the run of the handler that takes these deliveries.
func (c *Transactional) inLineage(b *batch, tx store.Batch, all []*delivery, run Run) Run {
	if b.lineage == nil {
		return run
	}
	return func(ctx context.Context, tracked store.Tracking) (store.Answer, error) {
		own := &rebuild.Run{Muted: c.lastMuted.Load(), Senders: sendersOf(b.lineage, all)}
		if known := all[0].muted; known != nil {
			own.Muted = *known
		}
		answer, err := run(rebuild.With(ctx, own), tracked)
		if err != nil || !own.Sends.Load() {
			return answer, err
		}
		for _, d := range all {
			muted, err := c.wasSent(tx.Context(ctx, d.number), b.lineage, d)
			if err != nil {
				return answer, err
			}
			if c.lastMuted.Store(muted); muted != own.Muted {
				d.muted = &muted
				return answer, errOtherVoice
			}
		}
		return answer, nil
	}
}

// sendersOf returns [rebuild.Run].Senders.
func sendersOf(of *rebuild.Lineage, all []*delivery) map[dedup.ClaimID]dedup.ClaimID {
	if of.Sender == "" {
		return nil
	}
	senders := make(map[dedup.ClaimID]dedup.ClaimID, len(all))
	for _, d := range all {
		senders[d.claim.ID], _ = dedup.NewClaimID(of.Sender, d.key) // both have made claims before
	}
	return senders
}

// wasSent reports whether another consumer of the lineage has sent the events of a message, or an operator has given them up.
// If not, the transaction of ctx may.
func (c *Transactional) wasSent(ctx context.Context, of *rebuild.Lineage, d *delivery) (bool, error) {
	claim := store.Claim{At: d.claim.At, Scope: d.claim.Scope}
	stamp := d.firstStamp()
	if !of.Until.IsZero() && stamp.After(of.Until.Add(age.Skew)) {
		return false, nil
	}
	ctx, cancel := c.bounded(ctx)
	defer cancel()
	old, unfinished := stamp.Before(of.Before), false
	var left []rebuild.Unfinished
	for i, name := range of.Earlier {
		claim.Consumer.Name = name
		claim.ID, _ = dedup.NewClaimID(name, d.key) // both have made claims before
		held, forgotten, err := c.roles.Lifecycle.PeekClaim(ctx, claim)
		if err != nil || held != nil && held.Record.Status == dedup.Completed {
			return true, err
		}
		old = old || age.Cutoffs{Retention: cmp.Or(of.Retention, c.config.Retention)}.Covers(forgotten, stamp)
		unfinished = unfinished || held != nil // a dead letter, or a deferred message
		isRebuild := i < len(of.Earlier)-1
		if held == nil {
			left = append(left, rebuild.Unfinished{Claim: claim.ID, Letters: c.lettersAt(name, isRebuild, d, dedup.ClaimID{})})
			if d.id.Typed != nil { // it may have had no handler there
				standIn, _ := dedup.NewClaimID(name, d.id.Typed.StandIn()) // that key is valid
				left = append(left, rebuild.Unfinished{Claim: standIn})
			}
		} else if held.Record.Status == dedup.Failed {
			left = append(left, rebuild.Unfinished{Claim: claim.ID, Own: c.lettersAt(name, isRebuild, d, claim.ID)})
		}
	}
	if old && !unfinished && !stamp.IsZero() {
		return true, nil
	}
	if slices.ContainsFunc(left, c.service.WasDropped) {
		return true, nil
	}
	name := digest("oncebox lineage 1", of.Root)
	claim.Consumer = c.claimant()
	claim.ID, _ = dedup.NewClaimID(hex.EncodeToString(name[:]), d.key) // likewise
	held, err := c.store.ClaimAlso(ctx, claim)
	if held != nil && !held.Record.Status.Terminal() {
		return true, errRivalSends
	}
	if held != nil || err != nil {
		return true, err
	}
	return false, c.leaveSigns(ctx, left, d)
}

// leaveSigns lets the retirement of an earlier consumer see that a message was sent for, although it has no claim there.
func (c *Transactional) leaveSigns(ctx context.Context, all []rebuild.Unfinished, d *delivery) error {
	for _, one := range all {
		for _, letter := range one.Letters {
			if _, err := c.store.ClaimAlso(ctx, store.Claim{ID: rebuild.SignOf(letter), Consumer: d.claim.Consumer, Scope: d.claim.Scope}); err != nil {
				return err
			}
		}
	}
	return nil
}

// lettersAt returns the IDs of the dead letter that another consumer would make of a message. If that consumer is a rebuild too, its letter may have the first timestamp.
func (c *Core) lettersAt(consumer string, isRebuild bool, d *delivery, claim dedup.ClaimID) (ids [][16]byte) {
	letter := c.letterOf(d.message)
	letter.ClaimID = claim
	letter.Consumer, letter.Metadata = store.Consumer{Name: consumer}, maps.Clone(c.withFirstStamp(d, letter.Metadata))
	if isRebuild {
		ids = append(ids, letter.ID())
	}
	delete(letter.Metadata, headers.FirstStamp)
	return append(ids, letter.ID())
}

// firstStamp returns the timestamp with which the message has first come from the broker, or zero. A retry has none, and a redrive a new one.
func (d *delivery) firstStamp() time.Time {
	if d.due() != nil || d.message.isRedriven() {
		if kept, err := time.Parse(time.RFC3339Nano, d.message.Metadata[headers.FirstStamp]); err == nil {
			return kept
		}
	}
	return d.stamp
}

// withFirstStamp returns the metadata with which a message is stored. Only a rebuild needs its age later.
func (c *Core) withFirstStamp(d *delivery, metadata map[string]string) map[string]string {
	if of := c.lineage(); of == nil || len(of.Earlier) == 0 || d.firstStamp().IsZero() {
		return metadata
	}
	kept := make(map[string]string, len(metadata)+1)
	maps.Copy(kept, metadata)
	kept[headers.FirstStamp] = d.firstStamp().UTC().Format(time.RFC3339Nano)
	return kept
}
