package kafka

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/store"
)

type forRelay = destination.Handle

// destination tells where a sink publishes. c is as the program has given it.
func (c Config) destination() forRelay {
	own, topicOf := c.Topic != nil || c.Partitioner != nil, c.withDefaults().Topic
	var cluster atomic.Value // its ID, once it has answered
	return destination.HandleOf(destination.Sink{
		Name: func(ctx context.Context) destination.Broker {
			id, _ := cluster.Load().(string)
			if id == "" {
				id = c.clusterID(ctx)
				cluster.Store(id)
			}
			return destination.Broker{Kind: destination.Kafka, Hosts: destination.Hosts(strings.Join(c.Brokers, ",")), Cluster: id, OwnRoute: own}
		},
		Answers: func(ctx context.Context) bool { return c.clusterID(ctx) != "" },
		Gathers: true,
		Refuse:  func(message store.Message) error { return checkTopic(topicOf(message.Topic)) },
		Route:   func(message store.Outgoing) string { return "topic " + topicOf(message.Topic) },
	})
}

// clusterID is empty if Kafka does not answer.
func (c Config) clusterID(ctx context.Context) string {
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(c.Brokers...)}, c.Options...)...)
	if err != nil {
		return ""
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	said, _ := kadm.NewClient(client).BrokerMetadata(ctx)
	return said.Cluster
}

const topicLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

func checkTopic(topic string) error {
	if len(topic) > longestTopic || topic == "." || topic == ".." || strings.Trim(topic, topicLetters) != "" {
		return errors.New("Topic: on Kafka it has up to 249 ASCII letters, digits, dots, underscores and hyphens")
	}
	return nil
}
