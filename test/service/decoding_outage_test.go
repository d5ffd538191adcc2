package service_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// decodeUnless describes a type whose decoder has an outage whenever down says so.
func decodeUnless[T any](s *shop[pgx.Tx], down func(payload string) bool) {
	oncebox.Describe(s.Service, oncebox.Type[T]{Decode: func(payload []byte) (value T, err error) {
		if down(string(payload)) {
			return value, dedup.NotNow(errors.New("the registry answers 503"))
		}
		err = json.Unmarshal(payload, &value)
		return value, err
	}})
}

// waitsForItsDecoder has only a2 and a4 need the registry, so a3 could pass.
func waitsForItsDecoder(t *testing.T, on broker.Broker, configure func(*oncebox.Settings)) {
	t.Helper()
	b := setup(t)
	s, name, topic := open(b, b.database(), b.config(on)), own("books"), own("bookings")
	var asked atomic.Int32
	decodeUnless[Booked](s, func(payload string) bool {
		return (strings.Contains(payload, "a2") || strings.Contains(payload, "a4")) && asked.Add(1) <= 4
	})
	oncebox.Handle(s.Service, name, topic, noteBooked(func(Booked) error { return nil }))
	s.Configure(configure)
	s.start()
	send(s, topic, Booked{"a1", "a"}, Booked{"a2", "a"}, Booked{"a3", "a"}, Booked{"a4", "a"})
	s.until("all have ended", func() bool { return s.count(name+" claimed") == 4 || s.count(name+" dead") > 0 })
	require.Empty(t, s.reasons(name))
	require.Equal(t, []string{"a1", "a2", "a3", "a4"}, s.book())
	require.Contains(t, b.log.String(), "the registry answers")
}

func TestDecode_AnOutageLosesNeitherAMessageNorItsPlace(t *testing.T) {
	t.Parallel()
	for name, configure := range map[string]func(*oncebox.Settings){
		"by default":       func(*oncebox.Settings) {},
		"under HoldKey":    func(c *oncebox.Settings) { c.Defer.OnDead = consumer.HoldKey },
		"in batches":       func(c *oncebox.Settings) { c.Batch = 10 },
		"without deferral": func(c *oncebox.Settings) { c.NoDefer, c.Concurrency = true, 4 },
	} {
		t.Run(name, func(t *testing.T) { waitsForItsDecoder(t, tables(), configure) })
	}
	for name, connect := range brokers {
		if !strings.HasPrefix(name, "watermill") { // those have no lanes
			t.Run("in lanes on "+name, func(t *testing.T) { waitsForItsDecoder(t, connect(t), func(c *oncebox.Settings) { c.Concurrency = 4 }) })
		}
	}
}

func TestCommand_IsNotRefusedForAnOutageOfADecoder(t *testing.T) {
	m := newMarket(t)
	var commands, results, compensations atomic.Int32
	decodeUnless[Reserve](m.shop, func(string) bool { return commands.Add(1) <= 3 })
	decodeUnless[Reserved](m.shop, func(string) bool { return results.Add(1)%4 != 0 }) // for the saga, and for the compensation
	decodeUnless[Release](m.shop, func(string) bool { return compensations.Add(1) <= 3 })
	oncebox.HandleCommand(m.Service, "depot", "depot",
		func(context.Context, pgx.Tx, Reserve) (Reserved, error) { return Reserved{"top"}, nil },
		func(ctx context.Context, tx pgx.Tx, _ Release, r Reserved) error {
			return write(ctx, tx, "released", r.Shelf)
		})
	m.start()
	m.deliver(m.buy("unwanted"))
	m.deliver(m.next())
	m.reaches("unwanted", store.SagaRolledBack)
	require.Equal(t, []string{"released top", "rejected unwanted"}, m.book())
	require.Empty(t, m.reasons("depot")+m.reasons("answering"))
}
