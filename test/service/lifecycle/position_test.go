package lifecycle_test

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const lossLine = "messages are lost"

func (b *bed) fact(name string) servicestate.Standing {
	all, err := servicestate.LoadStandings(b.t.Context(), roles.Of(b.store))
	require.NoError(b.t, err)
	return all[name]
}

// stands waits until the fact of billing has so many unread messages.
func (b *bed) stands(unread int) (fact servicestate.Standing) {
	b.t.Helper()
	b.until("the fact has the unread messages", func() bool {
		fact = b.fact(billing)
		return fact.Unread != nil && *fact.Unread == int64(unread)
	})
	return fact
}

func (b *bed) stream() jetstream.Stream {
	conn, err := nats.Connect(brokers.Environment().NATS)
	require.NoError(b.t, err)
	b.t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	require.NoError(b.t, err)
	stream, err := js.Stream(b.t.Context(), b.topic())
	require.NoError(b.t, err)
	return stream
}

// lag asks the broker as its own tools do.
func (b *bed) lag() int {
	switch group := b.groupOf(billing); b.Broker {
	case brokers.Kafka:
		lags, err := b.kafka().Lag(b.t.Context(), group)
		require.NoError(b.t, err)
		return int(lags[group].Lag.Total())
	case brokers.NATS:
		durable, err := b.stream().Consumer(b.t.Context(), group)
		require.NoError(b.t, err)
		return int(durable.CachedInfo().NumPending) + durable.CachedInfo().NumAckPending
	default:
		return b.count(`SELECT count(*) FROM public.watermill_`+b.topic()+`, public.watermill_offsets_`+b.topic()+`
WHERE consumer_group = $1 AND (transaction_id, "offset") > (last_processed_transaction_id, offset_acked)`, group)
	}
}

func TestPosition_AgreesWithTheBroker(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS Postgres", func(t *testing.T, b *bed) {
		r := role{Name: billing}
		b.send(8)
		p := b.spawn(r)
		b.handlesFrom(billing, 1)
		idle := b.stands(0)
		require.Zero(t, b.lag())
		require.True(t, idle.HasCaughtUp())
		require.Len(t, idle.Hosts(time.Now()), 1)

		before := b.moment()
		b.pause(p)
		b.until("the fact has the pause", func() bool { return b.fact(billing).Paused })
		backlog, after := b.send(8), b.moment()
		p.kill()
		p = b.start(r)
		paused := b.stands(backlog)
		require.Equal(t, backlog, b.lag())
		require.WithinRange(t, paused.Finished, before, after, "that is when the first unread message came")

		b.resume()
		b.handlesFrom(billing, 1)
		b.stands(0)
		p.stop()
		stopped := b.fact(billing)
		require.Nil(t, stopped.UnreadAt(stopped.At.Add(3*time.Minute)), "nobody asks the broker")
		require.False(t, stopped.Loss.Exists())
	})
}

func TestPosition_OnAQueueNeverSaysCaughtUp(t *testing.T) {
	onEach(t, "RabbitMQ SQS", func(t *testing.T, b *bed) {
		b.history(role{Name: billing}, 4).stop()
		b.start(role{Name: billing})
		require.False(t, b.stands(0).HasCaughtUp())
	})
}

func TestLoss_IsReportedOnceAndStaysUntilItIsAcknowledged(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS Postgres", func(t *testing.T, b *bed) {
		r := role{Name: billing}
		p := b.history(r, 8)
		p.stop()
		require.NotContains(t, p.String(), lossLine)
		b.emptyTopic() // all was read
		p = b.start(r)
		b.send(4)
		b.handlesFrom(billing, 1)
		p.stop()
		require.NotContains(t, p.String(), lossLine)

		lost := b.send(8)
		b.emptyTopic()
		b.send(4)
		b.start(r).says(lossLine).says("consumer=billing")
		b.handles(billing, append(span(1, 12), span(21, 24)...)...)
		require.EqualValues(t, lost, b.stands(0).Loss.Count)

		order := repair.AcknowledgeLoss{Order: repair.Order{Who: "ann", Why: "sent again"}, Consumer: billing}
		_, err := order.Do(t.Context(), roles.Of(b.store))
		require.NoError(t, err)
		b.start(r).stop()
		require.False(t, b.fact(billing).Loss.Exists())
	})
}

func TestLoss_InAPauseIsReported(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS Postgres", func(t *testing.T, b *bed) {
		p := b.history(role{Name: billing}, 8)
		b.until("all is acked", func() bool { return b.lag() == 0 })
		b.pause(p)
		b.until("the fact has the pause", func() bool { return b.fact(billing).Paused })
		lost := b.send(8)
		b.emptyTopic()
		p.stop()
		require.Contains(t, p.String(), lossLine)
		require.EqualValues(t, lost, b.fact(billing).Loss.Count)
	})
}

// The client goes on at the oldest record, and commits beyond the gap within a second.
func TestLoss_IsReportedWhileKafkaIsRead(t *testing.T) {
	b, blocked := setup(t, settings["Kafka"]), make(chan struct{})
	b.accounts = 1
	p := b.start(role{Name: billing, before: func(ctx context.Context, _ Entry) error {
		select {
		case <-blocked:
		case <-ctx.Done():
		}
		return ctx.Err()
	}})
	b.stands(0) // its next look is a minute away
	producer := b.producerOf(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 40 { // more than it fetches ahead
		b.produce(producer, time.Now(), 100, strings.Repeat(" ", 2000))
	}
	b.emptyTopic()
	b.produce(producer, time.Now(), 1, "")
	close(blocked)
	b.until("it has the last entry", func() bool { return b.count(`SELECT count(*) FROM public.book WHERE number = $1`, b.sent) > 0 })
	require.Contains(t, p.String(), lossLine)
	require.GreaterOrEqual(t, b.fact(billing).Loss.Count, int64(b.sent-len(b.book(billing))))
}

func TestLoss_OutlivesTheOffsetsOfAKafkaGroup(t *testing.T) {
	b := setup(t, settings["Kafka"])
	b.history(role{Name: billing}, 8).stop()
	b.until("the group is deleted", func() bool {
		_, err := b.kafka().DeleteGroup(t.Context(), b.groupOf(billing))
		return err == nil
	})
	lost := b.send(8)
	b.emptyTopic()
	b.start(role{Name: billing}).says(lossLine)
	require.EqualValues(t, lost, b.fact(billing).Loss.Count)
}

func TestLoss_OfATopicThatWasMadeAgainStopsARebuild(t *testing.T) {
	onEach(t, "Kafka NATS Postgres", func(t *testing.T, b *bed) {
		r := role{Name: billing}
		b.history(r, 8).stop()
		require.NoError(t, b.producer.Remove(t.Context(), b.topic()))
		b.until("the topic is made again", func() bool { return b.producer.Make(t.Context(), b.topic()) == nil })
		b.until("the broker shows the new topic", func() bool {
			if b.Broker != brokers.Kafka {
				return true
			}
			all, err := b.kafka().ListTopics(t.Context(), b.topic())
			return err == nil && all.Error() == nil && all[b.topic()].ID.String() != b.fact(billing).Mark.Topic
		})
		b.connect() // Kafka's client would keep the ID of the former topic
		b.send(4)
		b.refuses("has lost its beginning (it was made again)", r, rebuildOf(r))
		b.start(r).says("its topic was made again").stop()
		b.refuses("has lost its beginning (it was made again)", r, rebuildOf(r))
	})
}

// NATS counts a delivered message as acked when it deletes it.
func TestLoss_OfAMessageInFlightIsReportedAfterAKill(t *testing.T) {
	b := setup(t, settings["UnorderedNATS"])
	b.exec(`CREATE FUNCTION public.stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(600); RETURN NEW; END $$;
CREATE TRIGGER stall BEFORE INSERT ON public.book FOR EACH ROW WHEN (NEW.number = 2) EXECUTE FUNCTION public.stall()`)
	p := b.spawn(role{Name: billing})
	b.stands(0)
	b.send(4)
	b.handles(billing, 1, 3, 4)
	p.kill()
	b.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'PgSleep'`)
	b.emptyTopic()
	b.until("the server has missed the process", func() bool {
		durable, err := b.stream().Consumer(t.Context(), b.groupOf(billing))
		return err == nil && durable.CachedInfo().NumWaiting == 0
	})
	b.start(role{Name: billing}).says(lossLine)
}

func TestLoss_OfAMessageThatKeptFailingIsReported(t *testing.T) {
	b := setup(t, settings["UnorderedNATS"])
	p := b.start(role{Name: billing, edit: func(c *oncebox.Settings) { c.NoDefer, c.MaxAttempts = true, 2 }, before: func(_ context.Context, e Entry) error {
		if e.Number == 2 {
			return dedup.RetryAfter(errors.New("not yet"), time.Hour)
		}
		return nil
	}})
	b.send(4)
	b.handles(billing, 1, 3, 4)
	b.until("two looks have found it", func() bool { return b.fact(billing).Mark.Stuck })
	b.emptyTopic()
	p.says(lossLine)
	require.EqualValues(t, 1, b.stands(0).Loss.Count)
}

func TestLoss_FromTheMiddleOfAStreamIsReported(t *testing.T) {
	b := setup(t, onNATS)
	b.history(role{Name: billing}, 4).stop()
	b.send(3)
	require.NoError(t, b.stream().DeleteMsg(t.Context(), 6))
	b.start(role{Name: billing}).says("up to 1 message unread")
}

// sharedBed has a stream with a second subject, which another durable reads. other publishes to that, and acks.
func sharedBed(t *testing.T, config jetstream.StreamConfig) (b *bed, other func(count int)) {
	t.Helper()
	b = setup(t, onNATS)
	conn, err := nats.Connect(brokers.Environment().NATS)
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	js, err := jetstream.New(conn)
	require.NoError(t, err)
	require.NoError(t, js.DeleteStream(t.Context(), b.topic()))
	config.Name, config.Subjects = b.topic(), []string{b.topic(), b.topic() + "_other"}
	stream, err := js.CreateStream(t.Context(), config)
	require.NoError(t, err)
	durable, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "other", FilterSubject: config.Subjects[1]})
	require.NoError(t, err)
	return b, func(count int) {
		for range count {
			_, err := js.Publish(t.Context(), config.Subjects[1], nil)
			require.NoError(t, err)
			msg, err := durable.Next()
			require.NoError(t, err)
			require.NoError(t, msg.DoubleAck(t.Context()))
		}
	}
}

const unsureLine = "can't tell whether any was for this consumer"

func TestLoss_IsNotTheDeletionOfAnotherSubject(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]jetstream.StreamConfig{
		"work queue":             {Retention: jetstream.WorkQueuePolicy},
		"interest":               {Retention: jetstream.InterestPolicy},
		"work queue with an age": {Retention: jetstream.WorkQueuePolicy, MaxAge: 24 * time.Hour},
		"size":                   {MaxMsgs: 10},
		"size of each subject":   {MaxMsgsPerSubject: 4},
	} {
		t.Run(name, func(t *testing.T) {
			b, other := sharedBed(t, config)
			r := role{Name: billing}
			p := b.start(r)
			b.send(3)
			b.handlesFrom(billing, 1)
			p.stop()
			other(20)
			b.send(4)
			p = b.start(r)
			b.handlesFrom(billing, 1)
			b.pause(p)
			other(20)
			p.stop()
			b.start(r).stop()
			require.False(t, b.fact(billing).Loss.Exists())
			isLimited := config.MaxAge+time.Duration(config.MaxMsgs+config.MaxMsgsPerSubject) > 0
			require.Equal(t, isLimited, strings.Contains(p.String(), "has a limit and other subjects"), p.String())
			require.True(t, isLimited || !strings.Contains(p.String(), unsureLine))
		})
	}
}

func TestLoss_ByALimitOfEachSubjectIsReported(t *testing.T) {
	b, other := sharedBed(t, jetstream.StreamConfig{MaxMsgsPerSubject: 10})
	other(1)
	b.history(role{Name: billing}, 3).stop()
	sent := b.send(30)
	other(2)
	b.start(role{Name: billing}).says(lossLine)
	require.EqualValues(t, sent-10, b.fact(billing).Loss.Count)
}

func TestLoss_OnASharedStreamIsReportedIfAProcessHasSeenTheMessage(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]jetstream.StreamConfig{"size": {MaxMsgs: 10}, "size of each subject": {MaxMsgsPerSubject: 3}} {
		t.Run(name, func(t *testing.T) {
			b, other := sharedBed(t, config)
			other(3)
			p := b.history(role{Name: billing}, 2)
			b.pause(p)
			p.stop()
			b.send(3)
			b.start(role{Name: billing}).stop()
			require.False(t, b.fact(billing).Loss.Exists())
			b.send(3)
			other(6)
			b.start(role{Name: billing}).says(lossLine)
		})
	}
}

func TestLoss_ThatNobodyCanKnowIsAWarning(t *testing.T) {
	b, other := sharedBed(t, jetstream.StreamConfig{MaxMsgs: 10})
	b.history(role{Name: billing}, 3).stop()
	b.send(2)
	other(10)
	b.start(role{Name: billing}).says(unsureLine)
	require.False(t, b.fact(billing).Loss.Exists())
}

func TestLoss_OnPostgresIsNoRowThatIsOpenOrRolledBack(t *testing.T) {
	b := setup(t, onPostgres)
	insert := `INSERT INTO public.watermill_` + b.topic() + ` (uuid, payload, metadata, transaction_id) VALUES ('x', '{"Number":5,"Account":1,"Version":1}', '{}', pg_current_xact_id())`
	p := b.history(role{Name: billing}, 4)
	b.stands(0)
	b.emptyTopic() // as the sweeper does
	b.exec(`BEGIN; ` + insert + `; ROLLBACK`)
	p.stop()

	open, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer open.Rollback(t.Context())
	_, err = open.Exec(t.Context(), insert)
	require.NoError(t, err)
	b.start(role{Name: billing})
	require.NoError(t, open.Commit(t.Context()))
	b.handles(billing, span(1, 5)...)
	require.False(t, b.stands(0).Loss.Exists())
}

func TestLoss_OnPostgresIsNoRollbackWhileTheServiceIsStopped(t *testing.T) {
	b := setup(t, onPostgres)
	b.history(role{Name: billing}, 4).stop()
	b.emptyTopic() // as the sweeper does
	b.until("the server has counted the deleted rows", func() bool {
		var deleted int
		err := b.db.Pool.QueryRow(t.Context(), `SELECT pg_stat_get_tuples_deleted($1::regclass)`, "public.watermill_"+b.topic()).Scan(&deleted)
		return err == nil && deleted == 4
	})
	b.exec(`BEGIN; INSERT INTO public.watermill_` + b.topic() + ` (uuid, payload, metadata, transaction_id) VALUES ('x', '{}', '{}', pg_current_xact_id()); ROLLBACK`)
	b.start(role{Name: billing})
	require.False(t, b.stands(0).Loss.Exists())
}

func TestLoss_OnPostgresIsReportedIfTheOffsetsBeginAgain(t *testing.T) {
	b := setup(t, onPostgres)
	b.history(role{Name: billing}, 4).stop()
	b.send(4)
	b.exec(`TRUNCATE public.watermill_` + b.topic() + ` RESTART IDENTITY`)
	b.send(20)
	b.start(role{Name: billing}).says("its topic was made again")
}

func TestLoss_KeepsARebuildFromCatchingUp(t *testing.T) {
	b, r := setup(t, onNATS), role{Name: rebuilt, Rebuilds: billing, republish: true}
	b.history(role{Name: billing}, 4).stop()
	b.start(r).says("rebuild has caught up").stop()
	b.send(4)
	b.emptyTopic()
	require.NotContains(t, b.start(r).says("read model is incomplete").String(), "has caught up")
}

func (b *bed) producerOf(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(strings.Split(brokers.Environment().Kafka, ",")...), kgo.DefaultProduceTopic(b.topic()))...)
	require.NoError(b.t, err)
	b.t.Cleanup(client.Close)
	return client
}

// produce sends new entries of one account to Kafka, each followed by the padding.
func (b *bed) produce(by *kgo.Client, stamp time.Time, entries int, padding string) {
	records := make([]*kgo.Record, entries)
	for i := range records {
		b.sent++
		payload, err := json.Marshal(Entry{b.sent, 0, 1})
		require.NoError(b.t, err)
		records[i] = &kgo.Record{Key: []byte("0"), Value: append(payload, padding...), Timestamp: stamp}
	}
	require.NoError(b.t, by.ProduceSync(b.t.Context(), records...).FirstErr())
}

// transact sends entries in a transaction, and waits for its marker.
func (b *bed) transact(by *kgo.Client, stamp time.Time, entries int, end kgo.TransactionEndTry) {
	require.NoError(b.t, by.BeginTransaction())
	b.produce(by, stamp, entries, "")
	require.NoError(b.t, by.EndTransaction(b.t.Context(), end))
	admin := b.kafka()
	b.until("the marker is written", func() bool {
		ends, _ := admin.ListEndOffsets(b.t.Context(), b.topic())
		stable, _ := admin.ListCommittedOffsets(b.t.Context(), b.topic())
		for partition, end := range ends[b.topic()] {
			if stable[b.topic()][partition].Offset < end.Offset {
				return false
			}
		}
		return len(ends) > 0
	})
}

func TestPosition_PassesMarkersAndAbortedRecords(t *testing.T) {
	onEach(t, "Kafka UnorderedKafka", func(t *testing.T, b *bed) {
		producer, r := b.producerOf(kgo.TransactionalID(b.ID)), role{Name: billing}
		if !b.Unordered {
			r.edit = func(c *oncebox.Settings) { c.Concurrency = 2 }
		}
		b.transact(producer, time.Now(), 3, kgo.TryCommit)
		b.transact(producer, time.Now(), 3, kgo.TryAbort)
		p := b.start(r, rebuildOf(r)).says("rebuild has caught up")
		b.handles(rebuilt, 1, 2, 3)
		b.stands(0)
		b.transact(producer, time.Now(), 3, kgo.TryAbort)
		b.until("Kafka shows no lag", func() bool { return b.lag() == 0 })
		p.stop()

		b.emptyTopic()
		b.start(r).stop()
		require.False(t, b.fact(billing).Loss.Exists())
	})
}

func TestStart_SkipsOlderMessagesWhereverTheyLie(t *testing.T) {
	b, old := setup(t, settings["Kafka"]), time.Now().Add(-3*day)
	producer := b.producerOf(kgo.TransactionalID(b.ID))
	for _, stamp := range []time.Time{old, old, time.Now(), old, time.Now()} {
		b.transact(producer, stamp, 2, kgo.TryCommit)
	}
	start := time.Now().Add(-time.Hour)
	b.start(role{Name: billing, startAt: start}, role{Name: "batched", startAt: start, batches: true})
	b.handles(billing, 5, 6, 9, 10)
	b.handles("batched", 5, 6, 9, 10)
}

func TestStart_SkipsOlderRowsBehindANewerOne(t *testing.T) {
	b := setup(t, onPostgres)
	b.send(4)
	b.exec(`UPDATE public.watermill_` + b.topic() + ` SET created_at = now() - interval '3 days' WHERE "offset" IN (2, 3)`)
	b.start(role{Name: billing, startAt: time.Now().Add(-time.Hour)})
	b.handles(billing, 1, 4)
}
