package webhook_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestPostgres_ClaimAndOutboxRowCommitTogetherAndLastLongerThanTheSender(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	p := peers()["stripe"]
	post := func() int {
		// A new ingest each time, as after a restart.
		ingest, err := webhook.New(st, webhook.Config{Name: "stripe", Topic: "payments", Sender: p.sender, Now: func() time.Time { return noon }})
		require.NoError(t, err)
		return (&bed{Ingest: ingest, t: t}).post(p.request("e-1")).Code
	}
	count := func() (rows int) {
		require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT count(*) FROM `+db.Schema+`.outbox WHERE topic = 'payments'`).Scan(&rows))
		return rows
	}
	change := func(statement string) {
		_, err := db.Pool.Exec(t.Context(), statement)
		require.NoError(t, err)
	}

	// Without an outbox row there is no claim: the next try stores the event.
	change(`ALTER TABLE ` + db.Schema + `.outbox ADD CONSTRAINT full_disk CHECK (topic <> 'payments') NOT VALID`)
	require.Equal(t, http.StatusServiceUnavailable, post())
	change(`ALTER TABLE ` + db.Schema + `.outbox DROP CONSTRAINT full_disk`)
	require.Equal(t, http.StatusOK, post())
	require.Equal(t, 1, count())

	change(`CREATE OR REPLACE FUNCTION ` + db.Schema + `.clock() RETURNS timestamptz LANGUAGE sql AS $$ SELECT clock_timestamp() + interval '30 days' $$`)
	require.Equal(t, http.StatusOK, post())
	require.Equal(t, 1, count())
}

func TestPostgres_EventAboveAMebibyteIsStoredIfTheOutboxTakesIt(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema, MaxMessageBytes: 2 << 20})
	require.NoError(t, err)
	p := peers()["eventbridge"]
	ingest, err := webhook.New(st, webhook.Config{Name: "events", Topic: "events", Sender: p.sender, Timeout: time.Minute})
	require.NoError(t, err)
	(&bed{Ingest: ingest, t: t}).status(http.StatusOK, p.with(`{"detail": "`+strings.Repeat("x", 1<<20)+`", "id": "e-1"}`, "", 0))
}

func TestPostgres_TheStoredEventsOfALongListAreLookedUpTogether(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	p := batchPeers()["sendgrid"]
	var claimed, duplicates atomic.Int64
	ingest, err := webhook.New(st, webhook.Config{
		Name: "mails", Topic: "mails", Sender: p.sender, Timeout: time.Minute, Now: func() time.Time { return noon },
		OnEvent: func(_ context.Context, e consumer.Event) {
			map[bool]*atomic.Int64{true: &claimed, false: &duplicates}[e.Kind == consumer.EventClaimed].Add(1)
		},
	})
	require.NoError(t, err)
	var elements []string
	for _, length := range []int{20, 30} {
		for len(elements) < length {
			elements = slices.Insert(elements, 0, p.element(fmt.Sprint("e-", len(elements))))
		}
		(&bed{Ingest: ingest, t: t}).status(http.StatusOK, p.with(fmt.Sprintf(p.around, strings.Join(elements, ",")), "", 0))
	}
	require.Equal(t, []int64{30, 1}, []int64{claimed.Load(), duplicates.Load()})
}
