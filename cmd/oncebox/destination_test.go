package main

import (
	"testing"
	"time"

	amqpgo "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/roles"
)

func TestRelay_SendsWhereTheServicesDo(t *testing.T) {
	b := setup(t)
	url, channel := amqpChannel(t)
	queue, err := channel.QueueDeclare("", false, false, true, false, nil)
	require.NoError(t, err)
	require.NoError(t, channel.ExchangeDeclare(b.db.Schema, amqpgo.ExchangeFanout, false, true, false, false, nil))
	require.NoError(t, channel.QueueBind(queue.Name, "", b.db.Schema, false, nil))
	b.send(b.db.Schema, 0, "1")
	relay := func(status int, ofServices destination.Broker) string {
		last, err := destination.Read(t.Context(), roles.Of(b.Store))
		require.NoError(t, err)
		require.NoError(t, last.Replace(t.Context(), ofServices, time.Now()))
		_, errOut := b.do(status, "relay", "--amqp", url, "--why", "ours is down")
		return errOut
	}
	require.Contains(t, relay(cli.StatusFailed, destination.Broker{Kind: destination.Kafka}), "publish to Kafka")
	require.Contains(t, relay(cli.StatusFailed, destination.Broker{Kind: destination.RabbitMQ, OwnRoute: true}), "Sink.Route")
	require.NotContains(t, relay(0, destination.Broker{Kind: destination.RabbitMQ}), "Partitioner")
	require.Contains(t, relay(0, destination.Broker{Kind: destination.RabbitMQ, OwnPartitions: true}), "keys may go to other partitions")
	_, there, err := channel.Get(queue.Name, true)
	require.NoError(t, err)
	require.True(t, there)
}

func TestRelay_SaysThatItCannotPublishToSQS(t *testing.T) {
	b := setup(t)
	last, err := destination.Read(t.Context(), roles.Of(b.Store))
	require.NoError(t, err)
	require.NoError(t, last.Replace(t.Context(), destination.Broker{Kind: destination.SQS}, time.Now()))
	_, errOut := b.do(cli.StatusFailed, "relay", "--why", "ours is down")
	require.Contains(t, errOut, "publish to SQS, which this command can't")
}

func TestOutboxReset_ASplitSaysWhatBecomesOfDelayedMessages(t *testing.T) {
	b := setup(t)
	b.send("reminders", time.Hour, "1", "2")
	_, errOut := b.do(0, "outbox", "reset", "--split", "--dry-run")
	require.Contains(t, errOut, "2 delayed messages: the old primary publishes")
	_, errOut = b.do(0, "outbox", "reset", "--split", "--promoted", "2026-01-02T15:04:05Z", "--why", "test")
	require.Contains(t, errOut, "may be newer: 2")
}

func TestRelay_RefusesAnAddressThatTheServicesDoNotUse(t *testing.T) {
	b := setup(t)
	last, err := destination.Read(t.Context(), roles.Of(b.Store))
	require.NoError(t, err)
	require.NoError(t, last.Replace(t.Context(), destination.Broker{Kind: destination.NATS, Hosts: "127.0.0.1:1,127.0.0.1:2"}, time.Now()))
	relay := func(status int, more ...string) string {
		_, errOut := b.do(status, append([]string{"relay", "--dry-run", "--nats"}, more...)...)
		return errOut
	}
	require.Contains(t, relay(cli.StatusFailed, "nats://127.0.0.1:3"), "add --same-broker")
	require.Empty(t, relay(0, "nats://127.0.0.1:3", "--same-broker")+relay(0, "127.0.0.1:2"))
}
