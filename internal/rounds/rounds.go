// Package rounds is how a relay saves the cursors of all its buckets at once, on a store that can, and in the transaction of
// their messages, on a sink that can.
package rounds

import (
	"context"

	"github.com/oncebox/oncebox/store"
)

// Save is [store.Outbox].Save for cursors of different buckets. It returns the buckets whose lease is lost, and saves the others.
type Save func(ctx context.Context, cursors []store.Cursor) (lost []int, err error)

// Handle is embedded in a store. Through it, [SaveOf] reaches the store, and users see no method for that.
type Handle struct {
	owner Holder
	save  Save
	books *Books
}

// Holder is whatever embeds a [Handle].
type Holder interface{ roundsHandle() *Handle }

func (h *Handle) roundsHandle() *Handle { return h }

// HandleOf returns the handle for a store, which is a pointer.
func HandleOf(owner Holder, save Save) Handle { return Handle{owner: owner, save: save} }

// SaveOf returns nil if of is nil, or a program's wrapper around a store. The wrapper may have a Save of its own.
func SaveOf(of Holder) Save {
	if of == nil || of.roundsHandle().owner != of {
		return nil
	}
	return of.roundsHandle().save
}
