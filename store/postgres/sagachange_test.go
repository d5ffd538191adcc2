package postgres_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// severed is a connection that is lost at what is sent next once it is armed: before the server
// gets that, or when it has answered.
type severed struct {
	net.Conn
	armed    *atomic.Bool
	answered bool
	sent     atomic.Bool
}

func (s *severed) Write(sent []byte) (int, error) {
	if !s.armed.Load() {
		return s.Conn.Write(sent)
	}
	s.sent.Store(true)
	if s.answered {
		return s.Conn.Write(sent)
	}
	return len(sent), s.Close()
}

func (s *severed) Read(into []byte) (int, error) {
	n, err := s.Conn.Read(into)
	if err == nil && s.sent.Load() {
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

// severing opens a store whose connections break when armed is set.
func severing(t *testing.T, db *pgtest.DB, answered bool) (st *postgres.Store, armed *atomic.Bool) {
	t.Helper()
	armed = new(atomic.Bool)
	return connect(t, db, func(config *pgxpool.Config) {
		config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return &severed{Conn: conn, armed: armed, answered: answered}, err
		}
	}), armed
}

// The driver names a connection that is lost then as it does a statement that is wrong.
func TestClaim_AConnectionLostWhileAStatementIsPreparedIsNobodysFault(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(t *testing.T, unit store.Unit, lose func()) error{
		"queued": func(t *testing.T, unit store.Unit, lose func()) error {
			require.NoError(t, postgres.Queue(unit.Context(t.Context()), `SELECT $1::text`, "x"))
			lose()
			return unit.Commit(t.Context())
		},
		"in a batch of the handler": func(t *testing.T, unit store.Unit, lose func()) error {
			tx, err := postgres.TxFrom(unit.Context(t.Context()))
			require.NoError(t, err)
			lose()
			var batch pgx.Batch
			batch.Queue(`SELECT $1::text`, "x")
			require.Error(t, tx.SendBatch(t.Context(), &batch).Close())
			return unit.Rollback(t.Context())
		},
	} {
		for _, answered := range []bool{false, true} {
			t.Run(fmt.Sprint(name, answered), func(t *testing.T) {
				t.Parallel()
				st, armed := severing(t, setup(t), answered)
				err := send(t, begin(t, st, claimOf(t, dedup.Key{ID: "1"})), func() { armed.Store(true) })
				require.Error(t, err)
				require.Equal(t, dedup.ClassInfrastructure, st.Classify(err), "%v", err)
			})
		}
	}
}

func TestChangeSaga_AConnectionLostInCommitLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	for name, answered := range map[string]bool{"before the server got it": false, "before its answer came": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st, armed := severing(t, db, answered)
			lock := store.SagaLock{ID: openSaga(t, st, "1"), IdleTimeout: time.Minute}
			_, err := st.ChangeSaga(t.Context(), lock, step(nil)) // its statements are prepared now
			require.NoError(t, err)
			_, err = st.ChangeSaga(t.Context(), lock, step(func(context.Context) error { armed.Store(true); return nil }))
			require.ErrorIs(t, err, store.ErrUnknownOutcome)
			require.Equal(t, dedup.ClassInfrastructure, st.Classify(err))
			armed.Store(false)
			found, err := open(t, db).FindSaga(t.Context(), lock.ID)
			require.NoError(t, err)
			require.Equal(t, answered, found.Version == 3, "version %d", found.Version)
		})
	}
}
