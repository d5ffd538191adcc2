package mongodb_test

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/consumer"
)

// cutter cuts the connection of the first command with the word "fragile", before or after it arrives.
type cutter struct {
	arrives bool
	// always makes it cut all such commands, and word replaces "fragile".
	always bool
	word   string
	used   atomic.Bool
}

func (c *cutter) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return cutConn{conn, c}, nil
}

type cutConn struct {
	net.Conn
	by *cutter
}

func (c cutConn) Write(command []byte) (int, error) {
	if !bytes.Contains(command, []byte(cmp.Or(c.by.word, "fragile"))) || c.by.used.Swap(true) && !c.by.always {
		return c.Conn.Write(command)
	}
	if c.by.arrives {
		c.Conn.Write(command)
		c.Read(make([]byte, 1))
	}
	return len(command), c.Close()
}

// succeedsUncounted expects that a handler's message is acked without a counted attempt, and has booked "fragile" once.
func (b bed) succeedsUncounted(handle func(ctx context.Context) error) {
	attempts := 0
	deliver := b.deliverer(consumer.Config{OnEvent: func(_ context.Context, e consumer.Event) { attempts += e.Attempts }}, handle)
	for try := 0; deliver("1") != nil; try++ {
		require.Less(b.t, try, 20)
	}
	require.Equal(b.t, []string{"fragile"}, b.books())
	require.Zero(b.t, attempts)
}

func TestGuard_AWriteThatLosesItsConnectionTakesEffectOnce(t *testing.T) {
	onBoth(t, func(t *testing.T, on *servers) {
		for _, how := range []string{"repeated", "ignored", "flattened"} {
			t.Run(how, func(t *testing.T) {
				b := on.bed(t).on(on.options(t).SetDialer(&cutter{arrives: how == "repeated"}))
				b.succeedsUncounted(func(ctx context.Context) error {
					switch err := b.book(ctx, "fragile"); {
					case err == nil, how == "ignored":
						return nil
					case how == "flattened":
						return errors.New(err.Error())
					}
					return b.book(ctx, "fragile")
				})
			})
		}
	})
}

// The server aborts its transactions like this when it steps down.
func TestHandler_WhoseTransactionTheServerAbortsLosesNoAttempt(t *testing.T) {
	t.Parallel()
	for _, goesOn := range []bool{true, false} {
		b, runs := replicaSet.bed(t), 0
		b.succeedsUncounted(func(ctx context.Context) error {
			err := b.book(ctx, "fragile")
			if runs++; runs > 1 {
				return err
			}
			kill := bson.M{"killSessions": bson.A{mongo.SessionFromContext(ctx).ID()}}
			require.NoError(t, b.db.Client().Database("admin").RunCommand(t.Context(), kill).Err())
			if goesOn {
				return b.book(ctx, "more")
			}
			return nil
		})
	}
}
