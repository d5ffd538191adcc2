// Package rounds is how a relay saves the cursors of all its buckets at once, on a store that can.
package rounds

import (
	"context"

	"github.com/oncebox/oncebox/store"
)

// Save is [store.Outbox].Save for cursors of different buckets. It returns the buckets whose lease is lost, and saves the others.
type Save func(ctx context.Context, cursors []store.Cursor) (lost []int, err error)

// Handle is embedded in a store. Through it, [SaveOf] reaches the store, and users see no method for that.
type Handle struct{ save Save }

// HandleOf returns the handle of a store.
func HandleOf(save Save) Handle { return Handle{save} }

func (h Handle) roundsHandle() Handle { return h }

// SaveOf returns nil for a store without a handle.
func SaveOf(st any) Save {
	if has, is := st.(interface{ roundsHandle() Handle }); is {
		return has.roundsHandle().save
	}
	return nil
}
