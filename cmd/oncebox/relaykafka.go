package main

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/outbox/sink/kafka"
)

const (
	kafkaUserVariable     = "ONCEBOX_KAFKA_USER"
	kafkaPasswordVariable = "ONCEBOX_KAFKA_PASSWORD"
)

func toKafka(addresses string, encrypted bool, config kafka.Config) (broker, error) {
	config.Brokers = strings.Split(addresses, ",")
	for _, one := range config.Brokers {
		if _, _, err := net.SplitHostPort(one); err != nil || strings.ContainsAny(one, "@/") {
			return broker{}, wrongUse("the brokers of Kafka are not of the form host:port,host:port; %s and %s log in", kafkaUserVariable, kafkaPasswordVariable)
		}
	}
	if encrypted {
		config.Options = append(config.Options, kgo.DialTLSConfig(new(tls.Config)))
	}
	return broker{"kafka://" + addresses, func(ctx context.Context) (outbox.Sink, func(), error) {
		login, err := meetKafka(ctx, config, kafkaLogins(encrypted))
		if err != nil {
			return nil, nil, err
		}
		config.Options = append(config.Options, login)
		to, err := kafka.NewTransactional(ctx, config)
		if err != nil {
			return nil, nil, err
		}
		return to, to.Close, nil
	}}, nil
}

// kafkaLogins are the ways to log in, the best one first.
func kafkaLogins(encrypted bool) []kgo.Opt {
	user, password := os.Getenv(kafkaUserVariable), os.Getenv(kafkaPasswordVariable)
	if user == "" {
		return []kgo.Opt{kgo.SASL()} // none
	}
	login := scram.Auth{User: user, Pass: password}
	logins := []kgo.Opt{kgo.SASL(login.AsSha512Mechanism()), kgo.SASL(login.AsSha256Mechanism())}
	if encrypted { // PLAIN sends the password itself
		logins = append(logins, kgo.SASL(saslplain.Auth{User: user, Pass: password}.AsMechanism()))
	}
	return logins
}

// meetKafka returns the first login that the brokers support, and fails fast on other errors. It tries one per client,
// because brokers disconnect a client that starts with an unsupported mechanism.
func meetKafka(ctx context.Context, config kafka.Config, logins []kgo.Opt) (login kgo.Opt, err error) {
	ctx, cancel := context.WithTimeout(ctx, kafka.DefaultPublishTimeout)
	defer cancel()
	for _, login = range logins {
		client, err := kgo.NewClient(slices.Concat(config.Options, []kgo.Opt{kgo.SeedBrokers(config.Brokers...), kgo.RequestRetries(0), login})...)
		if err != nil {
			return nil, err
		}
		err = client.Ping(ctx)
		client.Close()
		if !errors.Is(err, kerr.UnsupportedSaslMechanism) {
			return login, err
		}
	}
	return nil, kerr.UnsupportedSaslMechanism
}
