package postgres_test

import (
	"context"
	"crypto/rand"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/moving"
	"github.com/oncebox/oncebox/store"
)

func TestState_CountsAMessageThatMovesMeanwhile(t *testing.T) {
	t.Parallel()
	mover := new(moving.Mover)
	db := setup(t)
	st := open(t, db)
	observer := connect(t, db, func(config *pgxpool.Config) {
		config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return movingConn{conn, mover}, err
		}
	})
	mover.Check(t, st, observer, func(message store.Message) {
		unit, ctx := take(t, st, rand.Text())
		require.NoError(t, st.Append(ctx, message))
		require.NoError(t, unit.Commit(t.Context()))
	})
}

type movingConn struct {
	net.Conn
	mover *moving.Mover
}

func (c movingConn) Write(request []byte) (int, error) {
	c.mover.BeforeRequest()
	return c.Conn.Write(request)
}
