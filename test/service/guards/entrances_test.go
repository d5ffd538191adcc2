package guards_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/broker/pubsub"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/loop"
	subscriber "github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/jobs"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// entrance is a way for work into a service.
type entrance struct {
	name string
	// covers names the packages of brokers, and the functions of the service, for which it stands.
	covers string
	broker func(*testing.T) broker.Broker
	add    func(*bed)
	send   func(context.Context, *bed, []Order)
	// calls takes the place of Run, if it is not nil.
	calls func(ctx context.Context, b *bed, parts *sync.WaitGroup) error
	// alone means that no consumer is part of it.
	noDefer, alone bool
	// wired means that the program has made its consumer, and not the service.
	wired bool
	// refusesOrder is a part of the refusal, if it can't keep a stated order.
	refusesOrder string
	// except has the guards that are not tried here, with the name of the test that does, or the reason why none must.
	except map[guard]string
}

const (
	noBacklog   = "it has no backlog, and counts no attempts: its clients decide when they try again"
	clientsKeys = "its keys are its clients', and it has no topic and no types that a deployment could change"
)

var (
	ofCommands = map[guard]string{
		reuse: "a saga makes one command for each key", order: "a saga sends its next command only after the answer", types: "a saga names its commands exactly",
		horizons: "a command that is older than its consumer's retention does not run",
	}
	ofRouters = map[guard]string{types: "its handler takes every message", contract: "TestRouted_RefusesAnotherKey"}
	// ofCallers are the cells of what takes no messages.
	ofCallers = map[guard]string{
		renames: "the name of an endpoint or a job is under no contract yet", reuse: "its fingerprint is always the whole request, or the time of the run",
		horizons: "no broker delivers its work again", order: "its callers decide the order", types: "it takes no messages",
	}
)

// with returns the cells of both.
func with(shared, own map[guard]string) map[guard]string {
	maps.Insert(own, maps.All(shared))
	return own
}

var entrances = []*entrance{
	{name: "Postgres", covers: "broker/sqlqueue Handle", broker: tables, add: handling, send: publishing},
	{name: "Kafka", covers: "broker/kafka", broker: onKafka, add: handling, send: publishing},
	{name: "NATS", covers: "broker/nats", broker: onNATS, add: handling, send: publishing},
	{name: "NATS without deferral", broker: onNATS, add: handling, send: publishing, noDefer: true},
	{name: "RabbitMQ", covers: "broker/amqp", broker: onRabbitMQ, add: handling, send: publishing},
	{name: "RabbitMQ without deferral", broker: onRabbitMQ, add: handling, send: publishing, noDefer: true},
	{name: "SQS", covers: "consumer/sqs", broker: onSQS, add: handling, send: publishing, refusesOrder: "use a FIFO queue"},
	{name: "SQS without deferral", broker: onSQS, add: handling, send: publishing, noDefer: true, refusesOrder: "use a FIFO queue"},
	{name: "Watermill", covers: "broker/pubsub", broker: channels, add: handling, send: publishing},
	{name: "Lambda", covers: "sqs.Lambda", broker: onSQS, add: handling, send: publishing, calls: mapping, refusesOrder: "ContinueKey"},
	{name: "batches", covers: "HandleAll", broker: tables, add: batching, send: publishing},
	{name: "leased", covers: "HandleLeased", broker: tables, add: leasing, send: publishing},
	{name: "commands", covers: "HandleCommand", broker: tables, add: obeying, send: commanding, except: ofCommands},
	{name: "leased commands", covers: "HandleCommandLeased", broker: tables, add: obeyingLeased, send: commanding, except: ofCommands},
	{name: "cqrs", covers: "Events EventGroups Commands", broker: channels, add: processing, send: publishing, except: map[guard]string{
		brake:    "its subscriber is the program's own, which repeats one message until it is settled",
		contract: "TestEvents_RefuseADeploymentThatWouldForgetItsClaims",
		order:    "TestEvents_RefuseAnOrderThatTheyCannotHold", types: "its processor chooses the handler, by the exact name",
	}},
	{name: "a loop in front", covers: "consumer/loop", broker: ownLoop, add: feeding, send: publishing},
	{name: "a loop in front, without deferral", broker: ownLoop, add: feeding, send: publishing, noDefer: true},
	{name: "a router", covers: "Subscriber Middleware Route", broker: tables, add: routed(false), send: publishing, except: ofRouters},
	{name: "a router with its subscriber", broker: channels, add: routed(true), send: publishing, except: ofRouters},
	{name: "a leased router", covers: "MiddlewareLeased", broker: tables, add: routedLeased, send: publishing, except: ofRouters},
	{name: "a processor", covers: "Processor", broker: tables, add: routedProcessor, send: publishing, except: map[guard]string{
		types: "its marshaler chooses the handler, by the exact name", contract: "TestProcessor_KeepsTheClaimsOfItsHookAndRefusesOtherKeys",
	}},
	{name: "the middleware", broker: channels, add: routing, send: publishing, wired: true, except: map[guard]string{
		brake:    "its subscriber is the program's own, which repeats one message until it is settled",
		contract: "TestMiddleware_RefusesAChangeUntilItIsAccepted", types: "its handler takes every message",
	}},
	{name: "endpoints", covers: "Endpoint", broker: tables, add: answering, send: requesting, alone: true, except: with(ofCallers, map[guard]string{
		brake: noBacklog, contract: clientsKeys, redrive: "a failure leaves nothing behind, and its client sends the request again",
		stuck: "nothing of it waits for an operator",
	})},
	{name: "leased endpoints", covers: "Guard", broker: tables, add: guarding, send: requesting, alone: true, except: with(ofCallers, map[guard]string{
		brake: noBacklog, contract: clientsKeys, redrive: "TestEndpoint_ParksARefusalThatRepeatsALeasedRun",
		restores: "TestSurroundings_ARestoreChargesNothingTwice",
	})},
	{name: "webhooks", covers: "Webhook", broker: tables, add: hooking, send: requesting, except: map[guard]string{
		brake: noBacklog, contract: clientsKeys, outages: "TestIngest_StoreThatIsDownMakesTheSenderTryAgain",
		waiting: "TestIngest_BodyThatDoesNotEndIsGivenUpInTime", pools: "TestOutage_ManyRequestsWaitAndOneAsks",
		reuse: "its sender's ID stands for the event", types: "its sender names the types exactly",
	}},
	{name: "jobs", covers: "AddJob Job", broker: tables, add: scheduling, send: func(context.Context, *bed, []Order) {}, alone: true, except: with(ofCallers, map[guard]string{
		brake: "it has one run at a time", contract: "TestJob_AnotherScheduleNeitherRunsAtOnceNorOverlaps",
		redrive: "TestJob_ARunThatAPersonReopensIsDoneAgain", erasure: "a run has no payload and no answer",
		restores: "TestRestore_ARunFromBeforeItWaitsForAnOperator", stuck: "TestJob_WithBadSQLHasFailedAndIsNoUnknownOutcome",
		outages: "TestJob_AnOutageOfAnotherDatabaseUsesNoAttempts", pools: "it has one run at a time",
		waiting: "TestJob_ThatHangsNeedsAnOperatorAndIsLoggedOnce",
	})},
}

func server(t *testing.T, variable string) string {
	require.NotEmpty(t, os.Getenv(variable), "%s is not set; run `make test/all`, which starts the servers", variable)
	return os.Getenv(variable)
}

func tables(*testing.T) broker.Broker {
	return sqlqueue.Broker{Create: true, Subscriber: subscriber.Config{Schema: "public", PollInterval: 50 * time.Millisecond}}
}

func onKafka(t *testing.T) broker.Broker {
	return kafka.Broker{Addresses: server(t, "ONCEBOX_KAFKA_BROKERS"), Create: true}
}

func onNATS(t *testing.T) broker.Broker {
	return nats.Broker{URL: server(t, "ONCEBOX_NATS_URL"), Create: true}
}

func onRabbitMQ(t *testing.T) broker.Broker {
	return amqp.Broker{URL: server(t, "ONCEBOX_AMQP_URL"), Create: true}
}

func onSQS(t *testing.T) broker.Broker {
	client, _ := sqstest.Client(t)
	return sqs.Broker{Client: client, Create: true}
}

// lasting is a subscriber that outlasts its service.
type lasting struct{ *gochannel.GoChannel }

func (lasting) Close() error { return nil }

func channels(t *testing.T) broker.Broker {
	all := gochannel.NewGoChannel(gochannel.Config{Persistent: true, BlockPublishUntilSubscriberAck: true}, nil)
	t.Cleanup(func() { _ = all.Close() })
	return pubsub.Broker{Publisher: all, Horizon: time.Hour, Subscriber: func(string) (message.Subscriber, error) { return lasting{all}, nil }}
}

// fed is a loop's broker, with the channels that its client reads and its sink writes.
type fed struct {
	*loop.Broker
	client *gochannel.GoChannel
}

func ownLoop(t *testing.T) broker.Broker {
	client := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	t.Cleanup(func() { _ = client.Close() })
	to, err := sink.New(client, sink.Config{})
	require.NoError(t, err)
	return fed{&loop.Broker{Horizon: time.Hour, Sink: to}, client}
}

// feeding has a client that calls from a goroutine for each message.
func feeding(b *bed) {
	handling(b)
	from := b.on.(fed)
	for name, topic := range map[string]string{b.consumer: b.orders, "paying_" + b.consumer: b.invoices} {
		if name != b.consumer && !b.pays {
			continue
		}
		b.s.Go(func(ctx context.Context) error {
			messages, err := from.client.Subscribe(ctx, topic)
			if err != nil {
				return err
			}
			var calls sync.WaitGroup
			for m := range messages {
				m.Ack() // or the next would not come; each subscription gets all messages again
				calls.Go(func() {
					err := from.Deliver(ctx, name, consumer.Delivery{ID: m.UUID, Payload: m.Payload, Metadata: m.Metadata})
					assert.True(b.t, err == nil || ctx.Err() != nil, "%v", err)
				})
			}
			calls.Wait()
			return nil
		})
	}
}

// mapping calls a function with the messages of its queues, and on a schedule.
func mapping(ctx context.Context, b *bed, parts *sync.WaitGroup) error {
	function := lambda.NewHandler(sqs.Lambda(b.s, sqs.LambdaConfig{ReportBatchItemFailures: true}))
	call := func(_ context.Context, event []byte) ([]byte, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		return function.Invoke(ctx, event)
	}
	var sources []lambdatest.Mapping
	for _, name := range []string{b.orders, b.invoices} {
		queue, err := sqstest.Create(ctx, b.on.(sqs.Broker).Client, name, nil)
		require.NoError(b.t, err)
		sources = append(sources, lambdatest.Mapping{Queue: queue, ReportBatchItemFailures: true})
	}
	if _, err := call(ctx, []byte(`{"Records": []}`)); err != nil {
		return err
	}
	parts.Go(func() {
		for ctx.Err() == nil {
			_, _ = call(ctx, []byte(`{"Records": []}`)) // the log has its errors
			for _, one := range sources {
				for more := true; more && (b.pays || one.Queue.Name == b.orders); {
					batch, _ := one.Poll(ctx, call)
					more = len(batch) > 0
				}
			}
		}
	})
	return nil
}

func handling(b *bed) { oncebox.Handle(b.s, b.consumer, b.orders, b.handle) }

func batching(b *bed) {
	oncebox.HandleAll(b.s, b.consumer, b.orders, func(ctx context.Context, tx pgx.Tx, all []Order) (err error) {
		for i := 0; i < len(all) && err == nil; i++ {
			if err = b.begin(oncebox.ContextOf(ctx, i), all[i]); err == nil {
				err = b.book(oncebox.ContextOf(ctx, i), tx, all[i])
			}
		}
		return err
	})
}

func (b *bed) call(ctx context.Context, o Order) (int, error) {
	return 0, dedup.NoEffect(b.begin(ctx, o))
}

func (b *bed) bookCall(ctx context.Context, tx pgx.Tx, o Order, _ int) error {
	return b.book(ctx, tx, o)
}

func leasing(b *bed) {
	oncebox.HandleLeased(b.s, b.consumer, b.orders, consumer.Manual(), b.call, b.bookCall)
}

func obeying(b *bed) {
	oncebox.HandleCommand[any](b.s, b.consumer, b.orders, func(ctx context.Context, tx pgx.Tx, o Order) (int, error) { return 0, b.handle(ctx, tx, o) }, nil)
}

func obeyingLeased(b *bed) {
	oncebox.HandleCommandLeased[any, any](b.s, b.consumer, b.orders, consumer.Manual(), b.call, b.bookCall, nil, nil)
}

func processing(b *bed) {
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NewSlogLogger(b.logger()))
	require.NoError(b.t, err)
	events, err := cqrs.NewEventProcessorWithConfig(router, cqrs.EventProcessorConfig{
		OnHandle: b.s.Events(), Marshaler: cqrs.JSONMarshaler{GenerateName: cqrs.StructName},
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return b.orders, nil },
		SubscriberConstructor: func(cqrs.EventProcessorSubscriberConstructorParams) (message.Subscriber, error) {
			return b.on.(pubsub.Broker).Subscriber("")
		},
	})
	require.NoError(b.t, err)
	require.NoError(b.t, events.AddHandlers(cqrs.NewEventHandler(b.consumer, func(ctx context.Context, o *Order) error {
		tx, _ := postgres.TxFrom(ctx)
		return b.handle(ctx, tx, *o)
	})))
	b.s.Go(router.Run)
}

// routed has a handler on the program's router, with the program's subscriber or the service's.
func routed(hasOwnSubscriber bool) func(*bed) {
	return func(b *bed) {
		var from message.Subscriber
		if hasOwnSubscriber {
			from, _ = b.on.(pubsub.Broker).Subscriber("") // it can't fail
		}
		b.route(from, b.s.Middleware(b.consumer, consumer.JSONFields("id")), func(ctx context.Context, o Order) error {
			tx, _ := postgres.TxFrom(ctx)
			return b.handle(ctx, tx, o)
		})
	}
}

func routedLeased(b *bed) {
	b.route(nil, b.s.MiddlewareLeased(b.consumer, consumer.JSONFields("id"), consumer.Manual()), func(ctx context.Context, o Order) error {
		if _, err := b.call(ctx, o); err != nil {
			return err
		}
		return consumer.Settle(ctx, func(ctx context.Context) error {
			tx, _ := postgres.TxFrom(ctx)
			if b.pays {
				return b.s.PublishTx(ctx, tx, b.invoices, o)
			}
			return b.book(ctx, tx, o)
		})
	})
}

func (b *bed) route(from message.Subscriber, protect message.HandlerMiddleware, handle func(context.Context, Order) error) {
	router := message.NewDefaultRouter(watermill.NewSlogLogger(b.logger()))
	router.AddConsumerHandler(b.consumer, b.orders, b.s.Subscriber(b.consumer, from), func(msg *message.Message) error {
		var o Order
		if err := json.Unmarshal(msg.Payload, &o); err != nil {
			return err
		}
		return handle(msg.Context(), o)
	}).AddMiddleware(protect)
	if b.ordered {
		b.s.Configure(func(c *oncebox.Settings) { c.Defer.OrderingKey = func(*message.Message) string { return "account" } }, b.consumer)
	}
	b.s.Route(router)
}

func routedProcessor(b *bed) {
	router := message.NewDefaultRouter(watermill.NewSlogLogger(b.logger()))
	events, err := cqrs.NewEventProcessorWithConfig(router, oncebox.Processor(b.s, cqrs.EventProcessorConfig{
		Marshaler:              cqrs.JSONMarshaler{GenerateName: cqrs.StructName},
		GenerateSubscribeTopic: func(cqrs.EventProcessorGenerateSubscribeTopicParams) (string, error) { return b.orders, nil },
	}))
	require.NoError(b.t, err)
	require.NoError(b.t, events.AddHandlers(cqrs.NewEventHandler(b.consumer, func(ctx context.Context, o *Order) error {
		tx, _ := postgres.TxFrom(ctx)
		return b.handle(ctx, tx, *o)
	})))
	b.s.Route(router)
}

// routing has a router of the program's own. The service lends its store and its relay.
func routing(b *bed) {
	billing, err := consumer.New(b.s.Store(), consumer.Config{
		Name: b.consumer, Key: consumer.JSONFields("id"), MaxAttempts: b.attempts, HandlerTimeout: b.timeout, Logger: b.logger(),
		Tracer: sdktrace.NewTracerProvider().Tracer("test"),
	})
	require.NoError(b.t, err)
	from, err := b.on.(pubsub.Broker).Subscriber("")
	require.NoError(b.t, err)
	if b.ordered {
		from, err = billing.Defer(from, consumer.DeferConfig{OrderingKey: func(*message.Message) string { return "account" }})
		require.NoError(b.t, err)
	}
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NewSlogLogger(b.logger()))
	require.NoError(b.t, err)
	router.AddConsumerHandler(b.consumer, b.orders, from, func(msg *message.Message) error {
		return b.handleOwn(msg.Context(), msg.Payload)
	}).AddMiddleware(billing.Middleware)
	b.s.Go(router.Run)
}

// handleOwn is handle outside of the service.
func (b *bed) handleOwn(ctx context.Context, payload []byte) error {
	var o Order
	tx, missing := postgres.TxFrom(ctx)
	if err := errors.Join(missing, json.Unmarshal(payload, &o)); err != nil {
		return err
	}
	if b.pays {
		return b.s.PublishTx(ctx, tx, b.invoices, o)
	}
	return b.handle(ctx, tx, o)
}

func (b *bed) endpoint() httpguard.Config {
	return httpguard.Config{Name: b.consumer, Scope: httpguard.Everyone, PredictableKeys: true, HandlerTimeout: b.timeout}
}

// respond answers with the order, unless handle fails.
func respond(w http.ResponseWriter, r *http.Request, handle func(Order) error) {
	var o Order
	if json.NewDecoder(r.Body).Decode(&o) != nil || handle(o) != nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
	_, _ = w.Write([]byte(o.Name))
}

func answering(b *bed) {
	b.door = b.s.Endpoint(b.endpoint(), func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
		respond(w, r, func(o Order) error { return b.handle(r.Context(), tx, o) })
	})
}

func guarding(b *bed) {
	config := b.endpoint()
	if config.Recovery = consumer.SafeToRepeat(time.Hour); b.attempts == 1 {
		config.Recovery = consumer.Manual()
	}
	b.door = b.s.Guard(config, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		respond(w, r, func(o Order) error {
			if err := b.begin(r.Context(), o); err != nil {
				return err
			}
			return consumer.Settle(r.Context(), func(ctx context.Context) error {
				tx, _ := postgres.TxFrom(ctx)
				return b.book(ctx, tx, o)
			})
		})
	}))
}

const token = "a-token-for-the-test"

func hooking(b *bed) {
	b.door = b.s.Webhook(webhook.Config{Name: "gitlab", Topic: b.orders, Sender: webhook.GitLab(token)})
	handling(b)
}

func scheduling(b *bed) {
	oncebox.AddJob(b.s, jobs.Config{Name: b.consumer, Every: time.Second}, func(ctx context.Context, tx pgx.Tx, at time.Time) error {
		return b.handle(ctx, tx, Order{ID: at.String()})
	})
}

func publishAll[T any](ctx context.Context, b *bed, all []T) {
	require.NoError(b.t, pgx.BeginFunc(ctx, b.db.Pool, func(tx pgx.Tx) (err error) {
		for i := 0; i < len(all) && err == nil; i++ {
			err = b.s.PublishTx(ctx, tx, b.orders, all[i])
		}
		return err
	}))
}

func publishing(ctx context.Context, b *bed, all []Order) { publishAll(ctx, b, all) }

func commanding(ctx context.Context, b *bed, all []Order) {
	commands := make([]*message.Message, len(all))
	for i, o := range all {
		commands[i] = consumertest.Command(b.t, b.s, o)()
	}
	publishAll(ctx, b, commands)
}

func requesting(ctx context.Context, b *bed, all []Order) {
	var clients sync.WaitGroup
	b.t.Cleanup(clients.Wait)
	for _, o := range all {
		body, err := json.Marshal(o)
		assert.NoError(b.t, err)
		clients.Go(func() {
			for again := true; again; {
				r, answer := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", bytes.NewReader(body)), httptest.NewRecorder()
				r.Header = http.Header{"Idempotency-Key": {o.ID}, "X-Gitlab-Token": {token}, "X-Gitlab-Event": {"Order"}, "Content-Type": {"application/json"}}
				b.door.ServeHTTP(answer, r)
				again = answer.Code != http.StatusOK && deadline.Sleep(ctx, 100*time.Millisecond)
			}
		})
	}
}
