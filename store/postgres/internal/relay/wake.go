package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/wake"
)

// Sender returns what wakes the relays of other processes.
func Sender(s *Store) *wake.Sender { return s.sender }

// ListenForAppends reports the commits of other processes; see [store.Listening]. It opens one connection beside the
// pool. It is unsupported behind a pooler, and with a driver other than pgx.
func (s *Store) ListenForAppends(ctx context.Context, heard func()) error {
	return fmt.Errorf("listen for appends: %w", wake.Listen(ctx, s.db, heard))
}

// noteLease spares the wake-ups while a relay of this store holds all buckets, and may keep them.
func (s *Store) noteLease(lease store.Lease, end time.Time) {
	if len(lease.Buckets) < store.Buckets || lease.Share < store.Buckets {
		end = time.Time{}
	}
	s.sender.LocalUntil(end)
}

// noteRelease comes before a bucket is given back, since its next owner may be in another process.
func (s *Store) noteRelease() { s.sender.LocalUntil(time.Time{}) }
