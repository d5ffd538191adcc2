package service_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	subscriber "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

// publishing starts a service whose broker has a pool of its own to the database of topics, and publishes one event.
func (b *bed) publishing(topics *bed) *shop[pgx.Tx] {
	pool, err := pgxpool.NewWithConfig(b.t.Context(), topics.db.Pool.Config())
	require.NoError(b.t, err)
	b.t.Cleanup(pool.Close)
	s := open(b, b.database(), b.config(sqlqueue.Broker{Pool: pool, Create: true, Subscriber: subscriber.Config{Schema: "public"}}))
	s.start()
	send(s, "orders", OrderPlaced{"o0", 1})
	topics.awaitRows("orders", 1)
	return s
}

func (b *bed) awaitRows(topic string, least int) {
	b.t.Helper()
	b.until(fmt.Sprint(least, " events in ", topic), func() bool {
		count := 0
		return b.db.Pool.QueryRow(b.t.Context(), `SELECT count(DISTINCT uuid) FROM public.watermill_`+topic).Scan(&count) == nil && count >= least
	})
}

// sendKeyed publishes events with an ordering key each, and with the payloads "o1", "o2" and so on.
func sendKeyed(s *shop[pgx.Tx], topic string, count int) {
	require.NoError(s.t, pgx.BeginFunc(s.t.Context(), s.db.Pool, func(tx pgx.Tx) (err error) {
		for i := 1; i <= count && err == nil; i++ {
			err = s.PublishTx(s.t.Context(), tx, topic, fmt.Appendf(nil, `"o%d"`, i), func(m *outbox.Message) { m.Key = fmt.Sprint(topic, i) })
		}
		return err
	}))
}

// firstTimes runs a statement in a trigger, for the first rows of an event.
func (b *bed) firstTimes(times int, event, statement string) {
	b.exec(fmt.Sprintf(`CREATE SEQUENCE public.faults;
CREATE FUNCTION public.fault() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN IF nextval('public.faults') <= %d THEN %s; END IF; RETURN NULL; END $$;
CREATE TRIGGER fault AFTER %s FOR EACH ROW EXECUTE FUNCTION public.fault()`, times, statement, strings.ReplaceAll(event, "oncebox", b.db.Schema)))
}

const dropConnection = `PERFORM pg_terminate_backend(pg_backend_pid()); PERFORM pg_sleep(1)`

func (b *bed) endsWith(s *shop[pgx.Tx], orders int) {
	b.t.Helper()
	b.awaitRows("orders", orders)
	b.until("nothing waits for a retry", func() bool {
		return len(b.column(`SELECT topic FROM `+b.db.Schema+`.outbox_parked WHERE dead_at IS NULL`)) == 0
	})
	require.NoError(b.t, s.stop())
	require.Len(b.t, b.column(`SELECT uuid FROM public.watermill_orders`), orders)
}

func TestTopics_EventsCommitWithTheRelaysCursor(t *testing.T) {
	b := setup(t)
	s := b.publishing(b)
	b.firstTimes(3, "INSERT ON oncebox.outbox_cursor", dropConnection)
	sendKeyed(s, "orders", 100)
	b.endsWith(s, 101)
}

func TestTopics_ARelayThatLosesItsLeaseWhileItWritesCommitsNothing(t *testing.T) {
	b := setup(t)
	s := b.publishing(b)
	b.firstTimes(1, "INSERT ON public.watermill_orders", `WHILE NOT EXISTS (SELECT FROM public.book) LOOP PERFORM pg_sleep(0.01); END LOOP`)
	sendKeyed(s, "orders", 1)
	b.until("it writes", func() bool { return len(b.column(`SELECT '' FROM public.faults WHERE is_called`)) == 1 })
	b.exec(`UPDATE ` + b.db.Schema + `.outbox_bucket SET owner = NULL; INSERT INTO public.book (line) VALUES ('go on')`)
	b.endsWith(s, 2)
	require.Equal(t, []string{"1", "3"}, b.column(`SELECT "offset"::text FROM public.watermill_orders ORDER BY 1`), "the first write is rolled back")
}

func TestTopics_TheNeighboursOfARefusedEventArePublishedOnce(t *testing.T) {
	b := setup(t)
	s := b.publishing(b)
	b.exec(`ALTER TABLE public.watermill_orders ADD CHECK (1 / (position('"o7"' IN payload) = 0)::int = 1)`)
	b.firstTimes(2, "DELETE ON oncebox.outbox_parked", dropConnection)
	sendKeyed(s, "orders", 200)
	b.endsWith(s, 200)
	require.Contains(t, b.log.String(), "has lost buckets", "no worker goes on after a retry with an unknown outcome")
}

func TestTopics_ALockedTableDelaysOnlyItsOwnEventsAndIsNamed(t *testing.T) {
	b := setup(t)
	s := b.publishing(b)
	locker, err := b.db.Pool.BeginTx(t.Context(), pgx.TxOptions{BeginQuery: `BEGIN; LOCK TABLE public.watermill_orders`})
	require.NoError(t, err)
	defer func() { _ = locker.Rollback(context.Background()) }()
	sendKeyed(s, "orders", 100)
	sendKeyed(s, "others", 50)
	b.awaitRows("others", 50)
	b.until("the log names it", func() bool { return strings.Contains(b.log.String(), `watermill_orders\" is locked`) })
	require.NoError(t, locker.Rollback(t.Context()))
	b.endsWith(s, 101)
}

func TestTopics_AServiceStartsWhileOneOfItsTablesIsLocked(t *testing.T) {
	b := setup(t)
	require.NoError(t, b.publishing(b).stop())
	locker, err := b.db.Pool.BeginTx(t.Context(), pgx.TxOptions{BeginQuery: `BEGIN; LOCK TABLE public.watermill_orders`})
	require.NoError(t, err)
	defer func() { _ = locker.Rollback(context.Background()) }()
	s := b.shop()
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	oncebox.Handle(s.Service, "mailing", "others", notePlaced)
	s.start()
	send(s, "others", OrderPlaced{"o1", 1})
	s.await("mailing claimed", 1)
	b.until("the log names it", func() bool { return strings.Contains(b.log.String(), `watermill_orders\" is locked`) })
	require.NoError(t, locker.Rollback(t.Context()))
	s.await("billing claimed", 1)
}

func TestTopics_ThoseOfAnotherDatabaseGetTheirEventsToo(t *testing.T) {
	b := setup(t)
	other := &bed{t: t, db: pgtest.Migrated(t)}
	sendKeyed(b.publishing(other), "orders", 20)
	other.awaitRows("orders", 21)
	require.NotContains(t, b.log.String(), "at least once")
}

func TestTopics_AnEventBehindAParkedOneOutlivesItsRelay(t *testing.T) {
	b := setup(t)
	s := b.publishing(b)
	b.exec(`ALTER TABLE public.watermill_orders ADD CONSTRAINT picky CHECK (payload <> 'refused')`)
	neighbour := outbox.Message{Topic: "orders", Key: "0", Payload: []byte("free")}
	for i := 1; neighbour.Bucket() != (outbox.Message{Key: "held"}).Bucket(); i++ {
		neighbour.Key = fmt.Sprint(i)
	}
	publish := func(messages ...outbox.Message) {
		require.NoError(t, pgx.BeginFunc(t.Context(), b.db.Pool, func(tx pgx.Tx) error {
			return outbox.Append(t.Context(), s.Store().(*postgres.Store).Tx(tx), messages...)
		}))
	}
	parked := func() []string {
		return b.column(`SELECT convert_from(payload, 'UTF8') FROM ` + b.db.Schema + `.outbox_parked ORDER BY id`)
	}
	publish(outbox.Message{Topic: "orders", Key: "held", Payload: []byte("refused")})
	b.until("the first is parked", func() bool { return len(parked()) == 1 })

	publish(outbox.Message{Topic: "orders", Key: "held", Payload: []byte("behind")}, neighbour)
	b.awaitRows("orders", 2)
	require.Equal(t, []string{"refused", "behind"}, parked(), "a kill from now on must find it, since the cursor has passed it")

	require.NoError(t, s.stop())
	b.exec(`DELETE FROM ` + b.db.Schema + `.outbox_parked WHERE payload = 'refused'`)
	b.publishing(b)
	b.until("the next relay has published it", func() bool {
		return len(b.column(`SELECT uuid FROM public.watermill_orders WHERE payload = 'behind'`)) == 1
	})
}
