package mongodb_test

import (
	"context"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/store/storetest"
)

// noRoute is a dialer that reaches no server.
type noRoute struct{}

func (noRoute) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

// troubles leaves out those of rights, since these servers have no users.
func (b bed) troubles(on *servers) storetest.Troubles {
	backend := func(of bed, write func(context.Context, string) error) storetest.Backend {
		return storetest.Backend{Inbox: of.Store, Records: of.Store, Write: write, Read: b.booked}
	}
	return storetest.Troubles{
		Rejected: func(*testing.T) storetest.Backend {
			return backend(b, func(ctx context.Context, value string) error {
				twice := bson.M{"_id": value, "tenant": "zenith", "value": value}
				_, err := b.db.Collection("books").InsertMany(ctx, []any{twice, twice})
				return err
			})
		},
		Disconnected: func(t *testing.T) storetest.Backend {
			cuts := new(cutter)
			cut := b.on(on.options(t).SetDialer(cuts))
			return backend(cut, func(ctx context.Context, _ string) error {
				cuts.used.Store(false)
				return cut.book(ctx, "fragile")
			})
		},
		Unreachable: func(t *testing.T) storetest.Backend {
			return backend(b.on(on.options(t).SetDialer(noRoute{}).SetServerSelectionTimeout(10*time.Millisecond)), nil)
		},
		Unprepared: func(t *testing.T) storetest.Backend {
			return backend(bedIn(t, on.unprepared(t), mongodb.Config{}), nil)
		},
		Incomplete: func(t *testing.T) storetest.Backend {
			db := on.unprepared(t)
			require.NoError(t, open(t, db, mongodb.Config{}).Prepare(t.Context()))
			require.NoError(t, db.Collection("oncebox_buckets").Drop(t.Context()))
			return backend(bedIn(t, db, mongodb.Config{}), nil)
		},
	}
}

// A process that takes this one for dead kills the sessions that it has listed.
func TestSessions_OfTransactionsDoNotGoToTheProgramsOwnQueries(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		b := bedIn(t, connect(t, mongodb.Guard(on.options(t))).Database(on.database(t).Name()), mongodb.Config{})
		unit, ctx := b.take("a")
		listed := mongo.SessionFromContext(ctx).ID()
		require.NoError(t, b.book(ctx, "a"))
		require.NoError(t, unit.Commit(ctx))
		for range 10 { // more than the driver's pool has
			own, err := b.db.Client().StartSession()
			require.NoError(t, err)
			defer own.EndSession(t.Context())
			require.NotEqual(t, listed, own.ID())
		}
	})
}
