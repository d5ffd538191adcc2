package sqs_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	tables "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/refusal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

type OrderPlaced struct {
	OrderID string `json:"order_id" once:"key,nofingerprint"`
}

func order(id string) string { return fmt.Sprintf(`{"order_id":%q}`, id) }

func throughSNS(id, content string) string {
	return fmt.Sprintf(`{"Type":"Notification","MessageId":%q,"TopicArn":"arn:aws:sns:us-east-1:1:orders","Message":%q,`+
		`"Timestamp":"2026-01-01T00:00:00.000Z","MessageAttributes":{"colour":{"Type":"String","Value":"red"}}}`, id, content)
}

func throughEventBridge(id, content string) string {
	return fmt.Sprintf(`{"version":"0","id":%q,"detail-type":"OrderPlaced","source":"shop","time":"2026-01-01T00:00:00Z","resources":[],"detail":%s}`, id, content)
}

// shop is a service on Postgres.
type shop struct {
	*oncebox.Service[pgx.Tx]
	*bed
	db     *pgtest.DB
	book   list[string]
	broken atomic.Bool
}

func (b *bed) shop() *shop { return b.shopOn(pgtest.Migrated(b.t), sqs.Broker{}) }

func (b *bed) shopOn(db *pgtest.DB, on sqs.Broker) *shop {
	on.Client, on.Subscriber.Visibility = b.client, time.Hour
	config := oncebox.Config{Broker: on, NoSignals: true, NoSweeper: true, Logger: b.logger()}
	config.Relay.PollMax = 100 * time.Millisecond
	s := &shop{Service: oncebox.New(oncebox.Pool(db.Pool, postgres.Config{Schema: db.Schema}), config), bed: b, db: db}
	s.Configure(func(c *oncebox.Settings) { c.NackDelay = time.Millisecond })
	return s
}

func (s *shop) note(_ context.Context, _ pgx.Tx, o OrderPlaced) error {
	if s.broken.Load() {
		return dedup.Permanent(errors.New("a bug"))
	}
	s.book.add(o.OrderID)
	return nil
}

func (s *shop) reading(name, topic string) *shop {
	oncebox.Handle(s.Service, name, topic, s.note)
	return s
}

// start returns when the service is ready, or with its error. It runs until the test ends.
func (s *shop) start() (err error) {
	s.t.Helper()
	ended := make(chan error, 1)
	var running sync.WaitGroup
	running.Go(func() { ended <- s.Run(s.t.Context()) })
	s.t.Cleanup(running.Wait)
	s.until("it is ready", func() bool {
		select {
		case err = <-ended:
			return true
		default:
		}
		answer := httptest.NewRecorder()
		s.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://localhost/ready", nil))
		return answer.Code == http.StatusOK
	})
	return err
}

func (s *shop) append(topic string, value any) error {
	return pgx.BeginFunc(s.t.Context(), s.db.Pool, func(tx pgx.Tx) error { return s.PublishTx(s.t.Context(), tx, topic, value) })
}

func (s *shop) booked(lines int) []string {
	s.t.Helper()
	s.until(fmt.Sprint(lines, " are booked"), func() bool { return len(s.book.all()) >= lines })
	s.untilEmpty()
	return s.book.all()
}

func (s *shop) letter() store.StoredLetter {
	s.t.Helper()
	var all []store.StoredLetter
	s.until("there is a dead letter", func() bool {
		all, _ = s.Store().Letters(s.t.Context(), "billing", 10)
		return len(all) > 0
	})
	return all[0]
}

// redriveThroughTheQueue is needed because a consumer that defers takes its letters from the database.
func redriveThroughTheQueue(c *oncebox.Settings) { c.NoDefer = true }

func (s *shop) redrive(letter store.StoredLetter) {
	s.t.Helper()
	_, err := s.Store().Redrive(s.t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "operator", Why: "fixed"}})
	require.NoError(s.t, err)
}

func TestService_TakesEffectOnceAndPublishesToQueuesThatItCreates(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		invoices, db := b.missing(), pgtest.Migrated(t)
		require.ErrorContains(t, b.shopOn(db, sqs.Broker{}).reading("mailing", invoices).start(), "set the broker's Create")
		s := b.shopOn(db, sqs.Broker{Create: true}).reading("mailing", invoices)
		oncebox.Handle(s.Service, "billing", b.queue.URL, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
			return errors.Join(s.note(ctx, tx, o), oncebox.Publish(ctx, invoices, OrderPlaced{"invoice of " + o.OrderID}))
		})
		b.send("a", order("o1"), order("o1"), order("o2"))
		require.NoError(t, s.start())
		require.ElementsMatch(t, []string{"o1", "o2", "invoice of o1", "invoice of o2"}, s.booked(4))
		require.NotContains(t, b.log.String(), "level=ERROR")
	})
}

func TestService_WaitsWhileSQSIsAwayOrThrottles(t *testing.T) {
	t.Parallel()
	for _, fault := range []sqstest.Fault{sqstest.Unsent, sqstest.Throttled, sqstest.Internal} {
		t.Run(string(fault), func(t *testing.T) {
			b := setup(t, standard)
			b.fail("GetQueueUrl", fault, 6)
			require.NoError(t, b.shop().reading("billing", b.queue.Name).start())
		})
	}
}

func TestService_TwoConsumersOfOneQueueAreRefused(t *testing.T) {
	const harm = "each would get only some of its messages"
	b := setup(t, standard)
	db := pgtest.Migrated(t)
	billing := func() *shop { return b.shopOn(db, sqs.Broker{}).reading("billing", b.queue.Name) }
	for _, topic := range []string{b.queue.Name, b.queue.URL} {
		require.ErrorContains(t, billing().reading("shipping", topic).start(), harm, "in one service")
	}
	require.NoError(t, billing().start())
	require.NoError(t, billing().start(), "a second process")
	for _, topic := range []string{b.queue.Name, b.queue.URL} {
		require.ErrorContains(t, b.shopOn(db, sqs.Broker{}).reading("shipping", topic).start(), harm, "in another deployment")
	}
	succeed := func(accepted []string) error {
		successor := b.shopOn(db, sqs.Broker{}).reading("shipping", b.queue.Name)
		successor.Configure(func(c *oncebox.Settings) { c.Accept = accepted })
		return successor.start()
	}
	sharing := refusal.Names(succeed(nil))
	renamed := succeed(sharing)
	require.ErrorContains(t, renamed, "a new name has no claims")
	require.NoError(t, succeed(append(sharing, refusal.Names(renamed)...)))
}

func TestService_AGroupForEachDatabaseDoesNotLetThemShareAQueue(t *testing.T) {
	b := setup(t, standard)
	db := pgtest.Migrated(t)
	namespace.Attach(db.Pool, namespace.Offer{Name: "eu"})
	start := func(group string) error {
		s := b.shopOn(db, sqs.Broker{}).reading("billing", b.queue.Name)
		s.Configure(func(c *oncebox.Settings) { c.Group = group })
		return s.start()
	}
	require.ErrorContains(t, start(""), "would take each other's messages")
	require.ErrorContains(t, start("billing_eu"), "would take each other's messages")
	require.NoError(t, start(b.queue.Name))
}

func TestService_EachRedriveArrivesWithinTheDeduplicationInterval(t *testing.T) {
	b := setup(t, fifo)
	s := b.shop().reading("billing", b.queue.Name)
	s.broken.Store(true)
	s.Configure(redriveThroughTheQueue)
	sent := b.entriesOf(sending)
	require.NoError(t, s.start())
	require.NoError(t, s.append(b.queue.Name, OrderPlaced{secret}))
	s.redrive(s.letter())
	again := s.letter()
	s.broken.Store(false)
	s.redrive(again)
	require.Equal(t, []string{secret}, s.booked(1))
	require.Len(t, sent.all(), 3)
	require.Equal(t, sent.all()[0].MessageGroupID, sent.all()[2].MessageGroupID)
}

func TestService_DeferralKeepsTheOrderOfAGroupAndHoldsUpNoOther(t *testing.T) {
	b := setup(t, fifo)
	s := b.shop()
	var mended atomic.Bool
	oncebox.Handle(s.Service, "billing", b.queue.Name, func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		if o.OrderID == "a0" && !mended.Load() {
			return errors.New("not yet")
		}
		return s.note(ctx, tx, o)
	})
	s.Configure(func(c *oncebox.Settings) { c.Concurrency, c.MaxAttempts = 2, 1000 })
	b.send("a", numbered(order("a%d"), 15)...)
	b.send("b", numbered(order("b%d"), 15)...)
	require.NoError(t, s.start())
	require.Equal(t, numbered("b%d", 15), s.booked(15))
	mended.Store(true)
	require.Equal(t, numbered("a%d", 15), s.booked(30)[15:])
}

func TestService_WithoutDeferralTheConsumersDelayIsTheVisibility(t *testing.T) {
	b := setup(t, standard)
	s, changes := b.shop(), b.entriesOf(changing)
	oncebox.Handle(s.Service, "billing", b.queue.Name, func(context.Context, pgx.Tx, OrderPlaced) error {
		return dedup.RetryAfter(errors.New("not yet"), 30*time.Minute)
	})
	s.Configure(func(c *oncebox.Settings) { c.NoDefer = true })
	b.send("", order(secret))
	require.NoError(t, s.start())
	b.until("it is returned", func() bool { return len(changes.all()) > 0 })
	require.InDelta(t, 1800, *changes.all()[0].VisibilityTimeout, patience.Seconds())
}

func TestService_BatchesShareATransactionAndSetAPoisonMessageAside(t *testing.T) {
	onBothKinds(t, func(t *testing.T, b *bed) {
		s := b.shop()
		var sizes list[int]
		oncebox.HandleAll(s.Service, "billing", b.queue.Name, func(_ context.Context, _ pgx.Tx, all []OrderPlaced) error {
			if slices.Contains(all, OrderPlaced{"o25"}) {
				return dedup.Permanent(errors.New("a bug"))
			}
			for _, o := range all {
				s.book.add(o.OrderID)
			}
			sizes.add(len(all))
			return nil
		})
		s.Configure(func(c *oncebox.Settings) { c.Batch = 20 })
		b.send("a", numbered(order("o%02d"), 60)...)
		require.NoError(t, s.start())
		book := s.booked(59)
		if b.kind == standard {
			slices.Sort(book)
		}
		require.Equal(t, slices.Delete(numbered("o%02d", 60), 25, 26), book)
		require.Greater(t, slices.Max(sizes.all()), 1)
		require.Equal(t, dedup.ClassPermanent, s.letter().Class)
	})
}

func TestService_OpensTheEnvelopesOfSNSAndEventBridge(t *testing.T) {
	t.Parallel()
	for _, raw := range []bool{false, true} {
		t.Run(fmt.Sprint("raw=", raw), func(t *testing.T) {
			b := setup(t, fifo)
			s := b.shop()
			note := func(ctx context.Context, msg *message.Message, content string) error {
				return s.note(ctx, nil, OrderPlaced{strings.Join([]string{content, msg.UUID, msg.Metadata["colour"], msg.Metadata["eventbridge_source"]}, ",")})
			}
			if raw {
				oncebox.Handle(s.Service, "billing", b.queue.Name, func(ctx context.Context, _ pgx.Tx, msg *message.Message) error {
					return note(ctx, msg, string(msg.Payload))
				})
				s.Configure(func(c *oncebox.Settings) { c.Key = consumer.MessageUUID() })
			} else {
				oncebox.Handle(s.Service, "billing", b.queue.Name, func(ctx context.Context, _ pgx.Tx, o OrderPlaced) error {
					return note(ctx, oncebox.MessageFrom(ctx), order(o.OrderID))
				})
			}
			s.Configure(redriveThroughTheQueue)
			s.broken.Store(true)
			b.send("a", throughSNS("n1", order("o1")))
			require.NoError(t, s.start())
			letter := s.letter()
			s.broken.Store(false)
			s.redrive(letter)
			s.booked(1)
			b.send("a", throughSNS("n1", order("o1")), throughEventBridge("e2", order("o2")), throughSNS("n3", throughEventBridge("e3", order("o3"))))
			require.Equal(t, []string{order("o1") + ",n1,red,", order("o2") + ",e2,,shop", order("o3") + ",e3,red,shop"}, s.booked(3))
		})
	}
}

func TestService_RefusesToAppendWhatItsQueueWouldNotTake(t *testing.T) {
	b := setup(t, standard)
	s := b.shop()
	b.pretend(map[string]string{"MaximumMessageSize": "4096"})
	require.NoError(t, s.start())
	for text, err := range map[string]error{
		"its queue takes 4096":    s.append(b.queue.Name, []byte(strings.Repeat(secret+"\x00", 400))),
		"its queue takes 1048576": s.append(b.missing(), make([]byte, 800<<10)),
		"Topic: ":                 s.append("orders.placed", OrderPlaced{secret}),
	} {
		require.ErrorIs(t, err, store.ErrMessage)
		require.ErrorContains(t, err, text)
		require.NotContains(t, err.Error(), secret)
	}
	for size := 4096; s.append(b.queue.Name, []byte(strings.Repeat("a", size))) != nil; size -= 8 {
		require.Greater(t, size, 3500)
	}
	b.until("the largest has arrived", func() bool { return b.length() == 1 })
}

func TestService_RefusesOrderOnAStandardQueue(t *testing.T) {
	b := setup(t, standard)
	s := b.shop().reading("billing", b.queue.Name)
	s.Configure(func(c *oncebox.Settings) { c.Defer.OnDead = consumer.HoldKey })
	require.ErrorContains(t, s.start(), "order can't be kept on a standard queue")
}

func TestService_NamesAnEarlyRedrivePolicy(t *testing.T) {
	b := setup(t, standard)
	b.withRedrivePolicy(12)
	s := b.shop().reading("billing", b.queue.Name)
	s.Configure(func(c *oncebox.Settings) { c.MaxAttempts = 13 })
	require.NoError(t, s.start())
	require.Contains(t, b.log.String(), "maxReceiveCount is 12, and MaxAttempts 13")
}

func TestBroker_HorizonIsTheRetentionAndThatOfADeadLetterQueue(t *testing.T) {
	const day = 24 * time.Hour
	b := setup(t, standard)
	plain := b.withRedrivePolicy(5)
	b.pretend(map[string]string{"MessageRetentionPeriod": "864000"})
	conn, err := sqs.Broker{Client: b.client, Create: true}.Connect(t.Context(), broker.Service{Logger: b.logger()})
	require.NoError(t, err)
	for topic, want := range map[string]time.Duration{plain.Name: 10 * day, b.queue.Name: 24 * day, b.missing(): 4 * day} {
		horizon, err := conn.Horizon(t.Context(), topic)
		require.NoError(t, err)
		require.Equal(t, want, horizon)
	}
	require.Zero(t, b.wire.Counts()["CreateQueue"])
}

func TestService_ARedriveKeepsAKeyThatIsSQSsMessageID(t *testing.T) {
	b := setup(t, standard)
	s := b.shop().reading("billing", b.queue.Name)
	s.broken.Store(true)
	s.Configure(func(c *oncebox.Settings) { c.NoDefer, c.Key = true, consumer.Metadata("sqs_message_id") })
	require.NoError(t, s.start())
	b.send("", order("o1"))
	letter := s.letter()
	s.broken.Store(false)
	b.fail(sending, sqstest.Lost, 1) // so the SDK sends it twice
	s.redrive(letter)
	b.until("it was sent twice", func() bool { return b.wire.Counts()[sending] == 2 && len(s.book.all()) > 0 })
	require.Equal(t, []string{"o1"}, s.booked(1))
}

func TestService_KeepsALetterWhoseCopyItsQueueWouldRefuse(t *testing.T) {
	b := setup(t, standard)
	b.pretend(map[string]string{"MaximumMessageSize": "4096"})
	s := b.shop().reading("billing", b.queue.Name)
	s.broken.Store(true)
	s.Configure(redriveThroughTheQueue)
	require.NoError(t, s.start())
	b.send("", order("o1")+strings.Repeat(" ", 3900))
	_, err := s.Store().Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: s.letter().ID, Who: "operator", Why: "fixed"}})
	require.ErrorContains(t, err, "too large for its queue")
	s.letter()
}

func TestService_AMoveToSQSFromAnotherBrokerIsRefused(t *testing.T) {
	b := setup(t, standard)
	db := pgtest.Migrated(t)
	old := b.shopOn(db, sqs.Broker{})
	old.Service = oncebox.New(oncebox.Pool(db.Pool, postgres.Config{Schema: db.Schema}), oncebox.Config{
		Broker: sqlqueue.Broker{Create: true, Subscriber: tables.Config{Schema: "public"}}, NoSignals: true, Logger: b.logger(),
	})
	ctx, stop := context.WithCancel(t.Context())
	oncebox.Handle(old.Service, "billing", b.queue.Name, func(context.Context, pgx.Tx, OrderPlaced) error { stop(); return nil })
	require.NoError(t, old.append(b.queue.Name, OrderPlaced{"o1"}))
	require.NoError(t, old.Run(ctx))
	require.ErrorContains(t, b.shopOn(db, sqs.Broker{}).reading("billing", b.queue.Name).start(), "has read from the broker sqlqueue, and now reads from sqs")
}

func TestBroker_CountsTheWaitingAndTheRunningMessagesAsUnread(t *testing.T) {
	b := setup(t, standard)
	b.send("", numbered("order %d", 15)...)
	b.subscribe(sqs.Config{}).next()
	connection, err := sqs.Broker{Client: b.client}.Connect(t.Context(), broker.Service{Logger: b.logger()})
	require.NoError(t, err)
	watched, is := connection.(horizon.Watched)
	require.True(t, is)
	found, err := watched.Standing(t.Context(), "billing", b.queue.Name, horizon.Mark{})
	require.NoError(t, err)
	require.Equal(t, new(int64(15)), found.Unread)
}
