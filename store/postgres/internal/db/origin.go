package db

import (
	"context"

	"github.com/oncebox/oncebox/internal/namespace"
)

// NoteOrigin lets package shards compare the identity of the outbox with those of its other databases.
func (d *DB) NoteOrigin(ctx context.Context, origin string) {
	if tell := d.consumers.offer.Tell; tell != nil {
		tell(ctx, namespace.Outbox, origin)
	}
}
