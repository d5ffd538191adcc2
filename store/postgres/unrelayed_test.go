package postgres_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// logLines receives what is logged.
type logLines chan string

func (l logLines) Write(line []byte) (int, error) {
	l <- string(line)
	return len(line), nil
}

func TestAppend_WarnsOnceWhileNoRelayIsAlive(t *testing.T) {
	t.Parallel()
	db, logged := pgtest.Migrated(t), make(logLines, 10)
	open := func() *postgres.Store {
		st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema, Logger: slog.New(slog.NewTextHandler(logged, nil))})
		require.NoError(t, err)
		return st
	}
	st := open()
	st.ExpectRelayAtOnce()
	require.NoError(t, pgx.BeginFunc(t.Context(), db.Pool, func(tx pgx.Tx) error {
		return st.Tx(tx).Append(t.Context(), store.Message{Topic: "invoices"})
	}))
	require.Contains(t, <-logged, "no relay is alive")
	st.LookForRelay()
	require.Empty(t, logged, "it is said once")

	starting := open()
	_, stop := starting.Appended() // as a relay does before it has a lease
	defer stop()
	starting.LookForRelay()
	require.Empty(t, logged)

	relay := store.RelayID{1}
	_, err := open().Lease(t.Context(), store.LeaseRequest{Relay: relay, For: time.Hour, Fresh: true})
	require.NoError(t, err)
	open().LookForRelay()
	st.LookForRelay()
	require.Empty(t, logged, "a relay of another process will do")

	require.NoError(t, st.Leave(t.Context(), relay))
	st.LookForRelay()
	require.Len(t, logged, 1, "it has gone again")
}
