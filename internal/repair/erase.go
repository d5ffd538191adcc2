package repair

import (
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// DefaultEraseWait is how long [Erase] waits for relays.
const DefaultEraseWait = 10 * time.Second

// Erase removes one person's data from all tables, and deletes all published messages. What keeps a duplicate from taking effect
// stays, and so does unfinished work.
//
// Package erasure adds the person and carries it out, so that no service links that code.
type Erase struct {
	Order
	// Drop also gives up the person's dead, deferred, parked and delayed messages.
	Drop bool
	// Include has the IDs of near or unsearched matches that are the person's.
	Include []string
	// Wait is how long relays may take to publish the person's messages. Defaults to [DefaultEraseWait]; negative is not at all.
	Wait time.Duration
}

// Arguments implements [Action]. They leave out the identifiers, which the command reads from standard input.
func (a Erase) Arguments() []string {
	return commandLine{"erase"}.on("--drop", a.Drop).text("--include", strings.Join(a.Include, ",")).duration("--wait", a.Wait)
}

// Check refuses a store that lacks a role or, unless dry is set, the grants of an eraser.
func (Erase) Check(ctx context.Context, st *roles.Store, dry bool) error {
	if !dry {
		if err := st.Check(ctx, store.UseEraser); err != nil {
			return err
		}
	}
	return needRole(st.Erasing)
}
