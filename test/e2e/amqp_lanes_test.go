//go:build !norabbitmq

package e2e_test

import (
	"maps"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func firstLetter(msg *message.Message) string { return string(msg.Payload[:1]) }

// laned is the queue's configuration with lanes for payloads like "a1", whose first letter is their key.
func (q *amqpQueue) laned() amqp.Config {
	config := q.config()
	config.OrderingKey, config.Concurrency = firstLetter, 4
	return config
}

func (q *amqpQueue) sendAll(payloads ...string) {
	q.t.Helper()
	for _, payload := range payloads {
		q.send(amqp091.Publishing{Body: []byte(payload)})
	}
}

func eachSingleReaderKind(t *testing.T, test func(t *testing.T, queue *amqpQueue)) {
	t.Helper()
	t.Parallel()
	for kind, arguments := range amqpKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, makeAMQPQueue(t, singleReader(arguments)))
		})
	}
}

// remarks is a logger that keeps the texts of Info.
type remarks struct {
	watermill.NopLogger
	texts chan string
}

func (r remarks) Info(text string, _ watermill.LogFields) {
	select {
	case r.texts <- text:
	default: // enough of them
	}
}

func (r remarks) With(watermill.LogFields) watermill.LoggerAdapter { return r }

// soFar returns what was logged since the last call.
func (r remarks) soFar() (all string) {
	for len(r.texts) > 0 {
		all += <-r.texts + "\n"
	}
	return all
}

func TestAMQPLanes_QueueThatKeepsNoOrderIsRefused(t *testing.T) {
	t.Parallel()
	const lacks, assumes = "it lacks x-single-active-consumer", "OrderingKey assumes"
	for fact, row := range map[string]struct {
		arguments amqp091.Table
		managed   bool
		refusal   string
		assumed   bool
	}{
		"classic, with many readers":      {refusal: lacks},
		"quorum, with many readers":       {arguments: amqpKinds["quorum"], refusal: lacks},
		"the argument is false":           {arguments: amqp091.Table{amqp091.SingleActiveConsumerArg: false}, refusal: lacks},
		"priorities":                      {arguments: singleReader(amqp091.Table{"x-max-priority": 3}), refusal: "it has x-max-priority"},
		"classic, with one reader":        {arguments: singleReader(nil)},
		"quorum, with one reader":         {arguments: singleReader(amqpKinds["quorum"])},
		"another argument hides it":       {arguments: amqp091.Table{"x-dead-letter-exchange": "lost"}, assumed: true},
		"but not from the management API": {arguments: amqp091.Table{"x-dead-letter-exchange": "lost"}, managed: true, refusal: lacks},
		"which knows of priorities":       {arguments: singleReader(amqp091.Table{"x-max-priority": 3}), managed: true, refusal: "it has x-max-priority"},
		"and accepts one with one reader": {arguments: singleReader(amqp091.Table{"x-dead-letter-exchange": "lost"}), managed: true},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			queue, said := makeAMQPQueue(t, row.arguments), remarks{texts: make(chan string, 10)}
			config := queue.laned()
			if config.Logger = said; row.managed {
				config.ManagementURL = queue.managed().ManagementURL
			}
			_, err := amqp.NewSubscriber(config)
			if row.assumed {
				require.Contains(t, said.soFar(), assumes)
			}
			require.NotContains(t, said.soFar(), assumes)
			if row.refusal == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, amqp.ErrUnordered)
			require.ErrorContains(t, err, "OrderingKey: queue keeps no order: "+row.refusal)
		})
	}
}

func TestAMQPLanes_UserWhoMayOnlyReadIsToldWhatIsAssumed(t *testing.T) {
	t.Parallel()
	s := openAMQPShop(t)
	_, err := s.operate().QueueDeclare(s.queue, true, false, false, false, singleReader(nil))
	require.NoError(t, err)
	address, connection := s.connection("worker")
	connection.SASL = login(makeAMQPUser(t, s.host, "", "", "", "^orders$"))
	said := remarks{texts: make(chan string, 10)}
	_, err = amqp.NewSubscriber(amqp.Config{URL: address, Connection: connection, Queue: s.queue, OrderingKey: firstLetter, Logger: said})
	require.NoError(t, err)
	require.Contains(t, said.soFar(), "OrderingKey assumes")
}

func TestAMQPLanes_MakeDeclaresASingleReader(t *testing.T) {
	t.Parallel()
	queue := nameAMQPQueue(t, rabbitURL())
	config := queue.laned()
	config.Make = true
	queue.open(config)
	_, err := queue.channel.QueueDeclare(queue.name, true, false, false, false, amqpKinds["quorum"])
	require.ErrorContains(t, err, amqp091.SingleActiveConsumerArg)
}

func TestAMQPLanes_QueueThatIsRecreatedWithoutOrderIsNotRead(t *testing.T) {
	t.Parallel()
	queue, log := makeAMQPQueue(t, singleReader(nil)), make(faults, 100)
	config := queue.laned()
	config.Logger = log
	messages := queue.read(config)
	queue.delete()
	// If the new queue came first, the server would move the consumer to it and tell no client; see
	// handle_consuming_queue_down_or_eol in rabbit_channel.erl.
	log.await(t, "server cancelled the consumer")
	queue.make(nil)
	queue.sendAll("a1")
	log.await(t, "it lacks x-single-active-consumer")
	queue.delete()
	queue.make(singleReader(nil))
	queue.sendAll("a2")
	ackInTurn(t, messages, "a2")
}

func TestAMQPLanes_NackStaysHereAndPrefetchIsTheWindow(t *testing.T) {
	eachSingleReaderKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.sendAll("a1", "a2", "b1")
		config := queue.laned()
		config.Concurrency, config.Prefetch = 2, 2
		subscriber := queue.open(config)
		messages := queue.subscribe(subscriber)
		for range 3 {
			msg := inFlight(t, messages, "a1")["a1"]
			require.Equal(t, "false", msg.Metadata.Get(amqp.MetadataRedelivered))
			msg.Nack()
		}
		ackInTurn(t, messages, "a1")
		for _, msg := range inFlight(t, messages, "a2", "b1") {
			msg.Ack()
		}
		require.NoError(t, subscriber.Close())
		queue.settled()
	})
}

func TestAMQPLanes_StandbyGetsNothingUntilTheActiveOneHasStopped(t *testing.T) {
	eachSingleReaderKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.sendAll("a1", "a2", "a3")
		active := queue.open(queue.laned())
		running := inFlight(t, queue.subscribe(active), "a1")["a1"]
		standby := queue.read(queue.laned())
		closed := make(chan error, 1)
		go func() { closed <- active.Close() }()
		queue.sendAll("a4", "a5")
		running.Nack()
		require.NoError(t, <-closed)
		ackInTurn(t, standby, "a1", "a2", "a3", "a4", "a5")
	})
}

func TestAMQPLanes_MessagesThatWaitForLongGoBackInOrderBeforeTheServerTakesThem(t *testing.T) {
	eachSingleReaderKind(t, func(t *testing.T, queue *amqpQueue) {
		queue.sendAll("a1", "a2", "a3")
		config := queue.laned()
		config.AckTimeout, config.NackDelay = time.Second, 300*time.Millisecond
		messages := queue.read(config)
		for returned := false; !returned; {
			msg := inFlight(t, messages, "a1")["a1"]
			if returned = msg.Metadata.Get(amqp.MetadataRedelivered) == "true"; returned {
				queue.sendAll("a4")
			}
			msg.Nack()
		}
		for done := ""; done != "a4"; { // on a slow machine they go back again, so one may come twice
			msg := next(t, messages)
			require.LessOrEqual(t, msg.Payload[1], (done + "00")[1]+1, "%s follows %q", msg.Payload, done)
			done = max(done, string(msg.Payload))
			msg.Ack()
		}
	})
}

func TestAMQPLanes_DifferentPrioritiesAreLogged(t *testing.T) {
	t.Parallel()
	queue, said := makeAMQPQueue(t, singleReader(nil)), remarks{texts: make(chan string, 10)}
	config := queue.laned()
	config.Logger = said
	messages := queue.read(config)
	queue.sendAll("a1", "a2")
	ackInTurn(t, messages, "a1", "a2")
	require.NotContains(t, said.soFar(), "priority")
	queue.send(amqp091.Publishing{Body: []byte("a3"), Priority: 9})
	ackInTurn(t, messages, "a3")
	require.Contains(t, said.soFar(), "Messages differ in their priority")
}

func init() {
	laneBrokers["classic"] = laneBroker{name: brokers.RabbitMQ, make: singleReaderQueue("classic"), defers: true}
	laneBrokers["quorum"] = laneBroker{name: brokers.RabbitMQ, make: singleReaderQueue("quorum")}
}

func singleReaderQueue(kind string) func(*testing.T, string) {
	return func(t *testing.T, topic string) {
		queue := &amqpQueue{t: t, url: rabbitURL(), name: topic}
		queue.connect()
		queue.make(singleReader(amqpKinds[kind]))
	}
}

// singleReader adds x-single-active-consumer to the arguments of a queue.
func singleReader(arguments amqp091.Table) amqp091.Table {
	all := amqp091.Table{amqp091.SingleActiveConsumerArg: true}
	maps.Copy(all, arguments)
	return all
}
