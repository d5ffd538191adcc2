package lifecycle_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgxpool"
	rabbitmq "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// promised is the time after a pause from which no handler starts, as docs/lifecycle.md says.
const promised = 5 * time.Second

func TestPause_HoldsInTwoProcessesAndOverAKill(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS RabbitMQ SQS Postgres", holdsOverAKill)
}

func TestPause_OnMongoDB(t *testing.T) { holdsOverAKill(t, setup(t, onMongoDB)) }

func holdsOverAKill(t *testing.T, b *bed) {
	roles := []role{{Name: billing}, {Name: witness}}
	first, second := b.spawn(roles...), b.spawn(roles...)
	b.until("billing is under load", func() bool { b.send(10); return len(b.book(billing)) >= 20 })
	b.pause()
	paused := time.Now()
	loadUntil := func(after time.Duration) {
		b.until("the witness has gone on", func() bool { b.send(2); return b.witnessed(paused.Add(after)) })
	}
	loadUntil(3 * time.Second)
	first.says("consumer is paused").kill() // it is the one that reads, where only one does
	first = b.spawn(roles...)
	loadUntil(max(promised, time.Since(paused)+back) + time.Second)
	resumed := time.Now()
	b.resume()
	first.says("consumer is resumed")
	second.says("consumer is resumed")
	b.send(20)
	b.handlesFrom(billing, 1)
	var latest time.Duration
	for _, l := range b.book(billing) {
		if l.Started.Before(resumed) {
			latest = max(latest, l.Started.Sub(paused))
		}
	}
	t.Logf("%d entries; the last handler started %v after the command", b.sent, latest)
	require.LessOrEqual(t, latest, promised)
}

func TestPause_LetsAHandlerFinishAndUsesUpNoDelivery(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS RabbitMQ UnorderedRabbitMQ SQS Postgres", func(t *testing.T, b *bed) { usesUpNothing(t, b, role{Name: billing}) })
}

func TestPause_LetsALeasedCallFinishAndMakesNoOther(t *testing.T) {
	usesUpNothing(t, setup(t, onNATS), role{Name: billing, leased: true})
}

func usesUpNothing(t *testing.T, b *bed, r role) {
	var runs atomic.Int64
	finish := make(chan struct{})
	r.before = func(ctx context.Context, _ Entry) error {
		runs.Add(1)
		select {
		case <-finish:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	p := b.start(r, role{Name: witness})
	if b.accounts = 1; b.Unordered {
		b.send(1)
	} else {
		b.send(8) // the others wait behind the first
	}
	b.until("a handler runs", func() bool { return runs.Load() > 0 })
	b.pause(p)
	b.accounts = 4
	b.send(12) // for the requests that are still open
	close(finish)
	b.handles(billing, 1)
	b.goesOnFor(back + time.Second)
	require.EqualValues(t, 1, runs.Load())
	b.resume()
	b.handlesFrom(billing, 1)
	require.EqualValues(t, b.sent, runs.Load())
	for _, l := range b.book(billing) {
		require.False(t, l.Redelivered, "entry %d", l.Number)
	}
}

func TestPause_GivesMessagesBackBeforeRabbitMQTakesThem(t *testing.T) {
	onEach(t, "RabbitMQ UnorderedRabbitMQ", func(t *testing.T, b *bed) {
		conn, err := rabbitmq.Dial(brokers.Environment().RabbitMQ)
		require.NoError(t, err)
		defer conn.Close()
		channel, err := conn.Channel()
		require.NoError(t, err)
		b.AckTimeout = 12 * time.Second
		p := b.start(role{Name: billing})
		asked := time.Now()
		b.pause(p)
		noticed, messages := time.Now(), b.send(12)
		b.until("the queue has its messages again", func() bool {
			queue, err := channel.QueueDeclarePassive(b.topic(), true, false, false, false, nil)
			require.NoError(t, err)
			return queue.Consumers == 0 && queue.Messages == messages
		})
		require.WithinRange(t, time.Now(), asked.Add(b.AckTimeout/3), noticed.Add(b.AckTimeout))
		require.Empty(t, b.book(billing))
		b.resume()
		b.handlesFrom(billing, 1)
	})
}

func TestPause_AShutdownNeitherRunsNorLosesWhatWaits(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS RabbitMQ SQS Postgres", func(t *testing.T, b *bed) {
		roles := []role{{Name: billing}, {Name: witness}}
		p := b.start(roles...)
		b.pause(p)
		b.send(12)
		b.goesOnFor(3 * glance)
		p.stop() // it would fail if a subscriber gave up on a message
		require.Empty(t, b.book(billing))
		b.resume()
		b.start(roles...)
		b.handlesFrom(billing, 1)
	})
}

func TestPause_RetriesAndRedrivesWait(t *testing.T) {
	b := setup(t, onNATS)
	var mended atomic.Bool
	p := b.start(role{Name: witness}, role{
		Name: billing,
		edit: func(c *oncebox.Settings) {
			c.MaxAttempts, c.Defer.OnDead, c.Defer.PollEvery = 2, consumer.HoldKey, glance
		},
		before: func(_ context.Context, e Entry) error {
			switch {
			case mended.Load():
				return nil
			case e.Number == 1:
				return dedup.Permanent(errors.New("a bug"))
			}
			return dedup.RetryAfter(errors.New("not yet"), time.Hour)
		},
	})
	b.send(2)
	var letters []store.StoredLetter
	b.until("one is dead, and one deferred", func() bool {
		var err error
		letters, err = b.store.Letters(t.Context(), billing, 1)
		require.NoError(t, err)
		return len(letters) == 1 && b.count(`SELECT count(*) FROM oncebox.inbox_deferred WHERE letter IS NULL`) == 1
	})
	b.pause(p)
	b.goesOnFor(time.Second) // a look for retries may have been under way
	mended.Store(true)
	b.exec(`UPDATE oncebox.inbox_deferred SET due = now() WHERE letter IS NULL`)
	_, err := b.store.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letters[0].ID, Who: "operator", Why: "mended"}})
	require.NoError(t, err)
	b.send(8)
	b.goesOnFor(time.Second)
	require.Empty(t, b.book(billing))
	b.resume()
	b.handlesFrom(billing, 1)
}

func TestPause_AMessageThatHasWaitedForAConnectionTurnsBack(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]role{"Transactional": {Name: billing}, "Leased": {Name: billing, leased: true}} {
		t.Run(name, func(t *testing.T) {
			b := setup(t, onNATS)
			b.pool = b.db.PoolFor("scarce", func(c *pgxpool.Config) { c.MaxConns = 6 })
			var arrived atomic.Bool
			r.edit = func(c *oncebox.Settings) {
				c.Stamp = func(*message.Message) time.Time { arrived.Store(true); return time.Time{} }
			}
			p := b.start(r, role{Name: witness})
			var taken []*pgxpool.Conn
			release := sync.OnceFunc(func() {
				for _, conn := range taken {
					conn.Release()
				}
			})
			defer release()
			for range b.pool.Config().MaxConns {
				conn, err := b.pool.Acquire(t.Context())
				require.NoError(t, err)
				taken = append(taken, conn)
			}
			b.send(1)
			b.until("the message has reached the consumer", arrived.Load)
			b.pause(p)
			noticed := time.Now()
			b.until("no handler may start", func() bool { return time.Since(noticed) > promised/2 })
			release()
			b.goesOnFor(time.Second)
			require.Empty(t, b.book(billing))
			b.resume()
			b.handlesFrom(billing, 1)
		})
	}
}

func TestPause_KeepsClaimsBeyondTheLongestOutage(t *testing.T) {
	b := setup(t, onPostgres)
	b.longAgo(func() {
		p := b.start(role{Name: billing}, role{Name: "idle"})
		b.send(8)
		b.handlesFrom(billing, 1)
		b.handlesFrom("idle", 1)
		p.stop()
		b.pause()
		b.sent = 0
		b.send(12) // the backlog repeats them
	})
	require.Zero(t, b.sweep("idle"))
	require.Equal(t, 8, b.sweep(billing))
	b.resume()
	require.Equal(t, 8, b.sweep(billing), "it has yet to catch up")
	b.start(role{Name: billing})
	b.handlesFrom(billing, 1)
}

func TestPause_IsRefusedWithPubSub(t *testing.T) {
	b := setup(t, onPostgres)
	_, err := servicestate.Pause(t.Context(), roles.Of(b.store), order())
	require.ErrorIs(t, err, servicestate.ErrNotInService)
	b.start(role{Name: billing}).stop()
	b.pause()
	b.Broker = channels
	b.refuses("is paused", role{Name: billing})
	b.resume()
	b.start(role{Name: billing})
	_, err = servicestate.Pause(t.Context(), roles.Of(b.store), order())
	require.ErrorIs(t, err, servicestate.ErrDeaf)
}
