package webhook_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/store/postgres"
)

// listBed is SendGrid's endpoint on Postgres.
type listBed struct {
	bed
	sender batchPeer
	pool   *pgxpool.Pool
	schema string
	trips  roundtrips.Counter
}

func newListBed(t *testing.T, orderingKey func(webhook.Event) string) *listBed {
	t.Helper()
	db := pgtest.Migrated(t)
	b := &listBed{t: t, sender: batchPeers()["sendgrid"], pool: db.Pool, schema: db.Schema}
	config := db.Pool.Config()
	config.ConnConfig.DialFunc = b.trips.Dial(config.ConnConfig.DialFunc)
	counted, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(counted.Close)
	st, err := postgres.New(counted, postgres.Config{Schema: db.Schema, MaxMessageBytes: 10_000})
	require.NoError(t, err)
	b.Ingest, err = webhook.New(st, webhook.Config{
		Name: "mails", Topic: "mails", Sender: b.sender.sender, OrderingKey: orderingKey, Timeout: 5 * time.Minute, Now: func() time.Time { return noon },
	})
	require.NoError(t, err)
	return b
}

func (b *listBed) events(prefix string, count int) (events []string) {
	for n := range count {
		events = append(events, b.sender.element(fmt.Sprint(prefix, n)))
	}
	return events
}

func (b *listBed) send(events []string) (status int) {
	return b.post(b.sender.with(fmt.Sprintf(b.sender.around, strings.Join(events, ",")), "", 0)).Code
}

// column returns the texts that a query finds in a table of the store.
func (b *listBed) column(query, table string) []string {
	b.t.Helper()
	rows, _ := b.pool.Query(b.t.Context(), fmt.Sprintf(query, b.schema+"."+table))
	texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
	require.NoError(b.t, err)
	return texts
}

func (b *listBed) published() []string {
	return b.column(`SELECT convert_from(payload, 'UTF8') FROM %s ORDER BY id`, "outbox")
}

func TestList_OfAThousandEventsTakesFewRoundTrips(t *testing.T) {
	t.Parallel()
	b := newListBed(t, nil)
	first, second := b.events("first-", 1000), b.events("second-", 1000)
	require.Equal(t, http.StatusOK, b.send(first)) // connects, and prepares statements
	before := b.trips.Count()
	require.Equal(t, http.StatusOK, b.send(second))
	t.Log(b.trips.Count()-before, "round trips")
	require.Less(t, b.trips.Count()-before, int64(200), "a transaction for each event takes 2,000")
	require.ElementsMatch(t, slices.Concat(first, second), b.published())
}

func TestList_KeepsItsOrderAroundARepeatedAndAnOversizedEvent(t *testing.T) {
	t.Parallel()
	b := newListBed(t, func(webhook.Event) string { return "account" })
	events := b.events("e-", 100)
	oversized := fmt.Sprintf(`{"sg_event_id": "large", "text": %q}`, strings.Repeat("x", 10_000))
	for range 2 {
		require.Equal(t, http.StatusOK, b.send(slices.Concat(events[:30], events[10:11], events[30:70], []string{oversized}, events[70:])))
		require.Equal(t, events, b.published())
		require.Equal(t, []string{oversized}, b.column(`SELECT convert_from(payload, 'UTF8') FROM %s`, "dead_letter"))
	}
}

func TestList_RequestsThatShareEventsInAnyOrderStoreEachOnce(t *testing.T) {
	t.Parallel()
	b := newListBed(t, nil)
	events, random := b.events("e-", 300), rand.New(rand.NewPCG(1, 2)) //nolint:gosec // a seeded test
	var sending sync.WaitGroup
	for range 6 {
		shuffled := slices.Clone(events)
		random.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		sending.Go(func() { assert.Equal(t, http.StatusOK, b.send(shuffled)) })
	}
	sending.Wait()
	require.ElementsMatch(t, events, b.published())
}
