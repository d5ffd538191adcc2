package service_test

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	natssub "github.com/oncebox/oncebox/consumer/nats"
	subscriber "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// mortal is a service whose process ends when it decodes the message "big".
type mortal struct {
	on                 broker.Broker
	batch, concurrency int
	leased, noDefer    bool
	onDead             consumer.DeadPolicy
	// oneKey gives all messages one ordering key, without decoding them.
	oneKey bool
}

const (
	// mortalVariable makes a test run only its service. It has the topic, the schema and the database.
	mortalVariable = "SERVICE_TEST_MORTAL"
	deathStatus    = 42
)

func (m mortal) addTo(s *oncebox.Service[pgx.Tx], topic string, dies bool) {
	oncebox.Describe(s, oncebox.Type[Booked]{Decode: func(payload []byte) (one Booked, err error) {
		if err = json.Unmarshal(payload, &one); dies && one.ID == "big" {
			os.Exit(deathStatus)
		}
		return one, err
	}})
	if m.leased {
		oncebox.HandleLeased(s, topic, topic, consumer.SafeToRepeat(time.Hour), func(context.Context, Booked) (int, error) { return 0, nil },
			func(ctx context.Context, tx pgx.Tx, one Booked, _ int) error { return write(ctx, tx, one.ID) })
	} else {
		oncebox.Handle(s, topic, topic, noteBooked(func(Booked) error { return nil }))
	}
	s.Configure(func(c *oncebox.Settings) {
		c.MaxAttempts, c.Batch, c.Concurrency, c.NoDefer = 3, m.batch, m.concurrency, m.noDefer
		if c.Defer.OnDead = m.onDead; m.oneKey {
			c.Defer.OrderingKey = func(*message.Message) string { return "all" }
		}
	})
}

// live runs a process until it dies or done holds.
func (mortal) live(b *bed, topic string, done func() bool) (died bool) {
	command := child.Rerun(b.t.Context(), b.t, mortalVariable+"="+topic+" "+b.db.Schema+" "+b.db.Pool.Config().ConnString())
	command.Stdout, command.Stderr = &b.log, &b.log
	process, err := child.Start(command)
	require.NoError(b.t, err)
	b.until("it has died or finished", func() bool { return process.Ended() || done() })
	process.Signal(os.Interrupt)
	if process.Wait() == nil {
		return false
	}
	require.Equal(b.t, deathStatus, command.ProcessState.ExitCode(), b.log.String())
	return true
}

func (m mortal) test(t *testing.T) {
	if told := strings.SplitN(os.Getenv(mortalVariable), " ", 3); len(told) == 3 {
		pool, err := pgxpool.New(t.Context(), told[2])
		require.NoError(t, err)
		s := oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: told[1]}), oncebox.Config{Broker: m.on, NoRelay: true, NoSweeper: true})
		m.addTo(s, told[0], true)
		require.NoError(t, s.Run(t.Context()))
		return
	}
	b, topic := setup(t), own("bookings")
	sender := open(b, b.database(), b.config(m.on))
	sender.start()
	send(sender, topic, Booked{"a1", "a"}, Booked{"a2", "a"}, Booked{"big", "b"}, Booked{"a3", "a"})
	deaths := 0
	isLastHeld := func() bool { return len(b.column(`SELECT 'x' FROM `+b.db.Schema+`.inbox_deferred`)) == 2 }
	for m.live(b, topic, func() bool { return len(sender.letters(topic)) > 0 && (len(b.book()) == 3 || m.oneKey && isLastHeld()) }) {
		deaths++
		require.Less(t, deaths, 8, b.log.String())
	}
	want := []string{"a1", "a2", "a3"}
	if m.oneKey {
		want = want[:2]
	}
	require.Equal(t, want, b.book())
	letters := sender.letters(topic)
	require.Len(t, letters, 1)
	require.Contains(t, letters[0].Reason, "the process has died 3 times while this message was decoded")

	fixed := open(b, b.database(), b.config(m.on))
	m.addTo(fixed.Service, topic, false)
	fixed.start()
	_, err := fixed.Store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "operator", Why: "fixed"}})
	require.NoError(t, err)
	b.until("the letter has run", func() bool { return len(b.book()) == 4 })
}

func TestService_SurvivesAMessageThatKillsItWhileItIsDecoded(t *testing.T) {
	t.Parallel()
	stream := sqlqueue.Broker{Create: true, Subscriber: subscriber.Config{Schema: "public", Lease: time.Second}}
	for name, one := range map[string]mortal{
		"single":                         {on: stream},
		"batch":                          {on: stream, batch: 10},
		"leased":                         {on: stream, leased: true},
		"holding a key that can be read": {on: stream, onDead: consumer.HoldKey, oneKey: true},
		"holding a key that is decoded":  {on: stream, onDead: consumer.HoldKey},
		"lanes":                          {on: stream, concurrency: 2, batch: 10},
		"leased lanes without deferral":  {on: stream, concurrency: 2, leased: true, noDefer: true},
		"NATS":                           {on: nats.Broker{URL: server(t, "ONCEBOX_NATS_URL"), Create: true, Subscriber: natssub.Config{AckWait: 2 * time.Second}}},
	} {
		t.Run(name, one.test)
	}
}
