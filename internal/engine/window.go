package engine

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// A key with a window names a fixed slice of the clock, as long as the window. Two copies in one slice are always within the window, and
// two in neighbouring slices may be. So the first copy of a slice claims the slice's two borders, and notes its time in them. A copy that finds
// a neighbour's time within the window takes that neighbour's key, and no border. The claim of the key then decides as for any duplicate.

// Window is what the engine and a key function tell each other about such a key.
type Window struct {
	// Shift is set by the engine: the key is wanted for the slice that lies so many after that of the message.
	Shift int64
	// At is the time of the message, and Length that of the window.
	At     time.Time
	Length time.Duration
}

// shiftTo returns how far the slice of another copy is from that of the message, if that copy is within the window, and otherwise 0.
func (w Window) shiftTo(other time.Time) int64 {
	if other.Sub(w.At).Abs() >= w.Length {
		return 0
	}
	return other.UnixNano()/int64(w.Length) - w.At.UnixNano()/int64(w.Length)
}

// joinWindow gives a delivery the key of a copy in a neighbouring slice, if it is within the window of that copy.
func (c *Core) joinWindow(ctx context.Context, d *delivery) error {
	if d.accompanied {
		return errComesAlone
	}
	before := Identity{Window: Window{Shift: -1}}
	if err := d.message.Identify(ctx, &before); err != nil {
		return err
	}
	var borders []store.Claim
	for _, key := range []dedup.Key{before.Key, d.id.Key} {
		border, err := c.borderAfter(key, d.id.Window.At)
		if err != nil {
			return fmt.Errorf("key: %w", err)
		}
		borders = append(borders, border)
	}
	var shift int64
	claim := func(ctx context.Context) (err error) {
		shift, err = c.claimBorders(ctx, d.id.Window, borders)
		return err
	}
	err := c.ask(ctx, claim)
	for busy := (busyWait{hold: c.config.BusyHold}); (errors.Is(err, ErrBusy) || errors.Is(err, store.ErrConflict)) && busy.again(ctx); {
		err = c.ask(ctx, claim)
	}
	if err != nil {
		return dedup.NotNow(fmt.Errorf("key: look for copies within its window: %w", err))
	}
	if shift == 0 {
		return nil
	}
	d.id = Identity{Window: Window{Shift: shift}}
	return d.message.Identify(ctx, &d.id)
}

// borderAfter returns the claim of the border at the end of a key's slice, with a time in place of a fingerprint.
//
// Invariant: its ID and its fingerprint are stored, and never change.
func (c *Core) borderAfter(key dedup.Key, at time.Time) (store.Claim, error) {
	border := c.blankClaim()
	id, err := dedup.NewClaimID(c.config.Name, key)
	if err != nil {
		return border, err
	}
	var noted typedFingerprint
	binary.BigEndian.PutUint64(noted.content[:], uint64(at.UnixNano()))
	border.ID, border.Scope = dedup.NamespacedID(id, "oncebox border"), key.Scope
	border.Fingerprint, err = noted.fingerprint()
	return border, err
}

// claimBorders takes all borders that are free, in one transaction. If a neighbour within the window has one, it takes none, and returns the
// shift to that neighbour.
func (c *Core) claimBorders(ctx context.Context, window Window, borders []store.Claim) (shift int64, err error) {
	var unit store.Unit
	defer func() {
		if unit != nil {
			_ = unit.Rollback(ctx) // after Commit it does nothing
		}
	}()
	for _, border := range borders {
		var held *store.Held
		if unit == nil {
			unit, held, err = c.store.Begin(ctx, border)
		} else {
			held, err = c.store.ClaimAlso(unit.Context(ctx), border)
		}
		switch {
		case err != nil:
			return 0, err
		case held == nil:
			continue
		case held.Record.Status == dedup.Processing:
			return 0, ErrBusy
		}
		noted, _ := splitFingerprint(held.Record.Fingerprint)
		if shift = window.shiftTo(time.Unix(0, int64(binary.BigEndian.Uint64(noted.content[:])))); shift != 0 {
			return shift, nil
		}
	}
	if unit == nil {
		return 0, nil
	}
	return 0, unit.Commit(ctx)
}
