package repair

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair/erasure"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// DefaultEraseWait is how long [Erase] waits for relays.
const DefaultEraseWait = 10 * time.Second

// Erase removes one person's data from all tables, and deletes all published messages. What keeps a duplicate from taking effect
// stays, and so does unfinished work.
type Erase struct {
	Order
	// Person has the identifiers. Required.
	Person *erasure.Person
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

// Plan only searches.
func (a Erase) Plan(ctx context.Context, st *roles.Store) (*erasure.Result, error) {
	return a.run(ctx, st, true)
}

// Do erases. With an error, the result is what was done before, or nil if the store lacks a role or the grants of an eraser.
func (a Erase) Do(ctx context.Context, st *roles.Store) (*erasure.Result, error) {
	if err := st.Check(ctx, store.UseEraser); err != nil {
		return nil, err
	}
	return a.run(ctx, st, false)
}

func (a Erase) run(ctx context.Context, st *roles.Store, dry bool) (*erasure.Result, error) {
	if err := needRole(st.Erasing); err != nil {
		return nil, err
	}
	return erasure.Run(ctx, st.Erasing, erasure.Order{
		Who: a.Who, Why: a.Why, Dry: dry, Drop: a.Drop, Person: a.Person, Include: a.Include, Wait: cmp.Or(a.Wait, DefaultEraseWait),
	})
}
