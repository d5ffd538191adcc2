package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"

	"github.com/oncebox/oncebox/internal/testing/redisd"
	"github.com/oncebox/oncebox/test/env/kafkad"
	"github.com/oncebox/oncebox/test/env/natsd"
	"github.com/oncebox/oncebox/test/env/programs"
)

// Environment variables with the addresses of servers, beside that of Postgres.
const (
	natsVariable  = "ONCEBOX_NATS_URL"
	kafkaVariable = "ONCEBOX_KAFKA_BROKERS" // host:port, several joined by commas
	redisVariable = "ONCEBOX_REDIS_URL"
	sqsVariable   = "ONCEBOX_SQS_URL"
)

// starters start what a flag names. The build tags norabbitmq, nomongodb and nodynamodb leave theirs nil.
var starters = map[string]func(*servers, context.Context) error{
	"postgres": (*servers).postgres, "nats": (*servers).nats, "kafka": (*servers).kafka, "redis": (*servers).redis, "sqs": (*servers).sqs,
	"rabbitmq": nil, "mongodb": nil, "mongodb-sharded": nil, "dynamodb": nil,
	"prometheus": found("Prometheus", programs.Prometheus, programs.Promtool),
	"pgbouncer":  found("PgBouncer", programs.PgBouncer), "chromium": found("Chromium", programs.Chromium),
}

// found starts nothing: it looks for a program that each test starts for itself.
func found(name string, parts ...programs.Program) func(*servers, context.Context) error {
	return func(*servers, context.Context) error {
		began := time.Now()
		for _, one := range parts {
			if _, err := one.Find(); err != nil {
				return fmt.Errorf("no %s: %w", name, err)
			}
		}
		say(name, "the machine", began)
		return nil
	}
}

// answerTimeout bounds the wait for a server that a variable names.
const answerTimeout = 10 * time.Second

// servers are what was started, with the variables that tell of it.
type servers struct {
	durable, newest bool

	mu        sync.Mutex // guards the rest
	variables []string
	stops     []func()
}

func (s *servers) stop() {
	for _, stop := range slices.Backward(s.stops) {
		stop()
	}
}

// add notes a server.
func (s *servers) add(one started) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stops = append(s.stops, one.stop)
	s.variables = append(s.variables, one.variables...)
}

// started is a server that runs: how to end it, and what tells where it is.
type started struct {
	stop      func()
	variables []string
}

// source is one way to come by a server.
type source struct {
	name  string
	start func(ctx context.Context, dir string) (started, error)
}

// named reports whether the variable names a server, which must answer then.
func named(ctx context.Context, server, variable string, answers func(ctx context.Context, address string) error) (bool, error) {
	address := os.Getenv(variable)
	if address == "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	began := time.Now()
	err := answers(ctx, address)
	if _, unreadable := errors.AsType[*url.Error](err); unreadable {
		err = errors.New("it is not a URL") // and may hold a password
	}
	if err != nil {
		return true, fmt.Errorf("%s names a server that does not answer: %w; mend it or unset the variable", variable, err)
	}
	say(server, variable, began)
	return true, nil
}

// start tries the sources in order, each with a folder of its own.
func (s *servers) start(ctx context.Context, server, variable, remedy string, sources ...source) error {
	tried := fmt.Errorf("%s: not set", variable)
	for _, one := range sources {
		began := time.Now()
		dir, err := os.MkdirTemp("", "oncebox-"+server+"-")
		if err != nil {
			return fmt.Errorf("start %s: %w", server, err)
		}
		running, err := one.start(ctx, dir)
		if err == nil {
			s.add(started{func() {
				running.stop()
				_ = os.RemoveAll(dir)
			}, running.variables})
			say(server, one.name, began)
			return nil
		}
		_ = os.RemoveAll(dir)
		tried = fmt.Errorf("%w\n%s: %w", tried, one.name, err)
		if ctx.Err() != nil { // nothing is missing, and no other source would get any time
			return fmt.Errorf("%s was not started in time, or the start was interrupted. What was tried:\n%w", server, tried)
		}
	}
	return fmt.Errorf("no %s could be had. %s, or set %s to the address of a server. What was tried:\n%w", server, remedy, variable, tried)
}

func (s *servers) nats(ctx context.Context) error {
	known, err := named(ctx, "NATS", natsVariable, func(_ context.Context, address string) error {
		conn, err := natsgo.Connect(address)
		if err == nil {
			conn.Close()
		}
		return err
	})
	if known {
		return err
	}
	return s.start(ctx, "NATS", natsVariable, "It comes with this program", source{"in process", func(_ context.Context, dir string) (started, error) {
		server, err := natsd.Start(natsd.Config{StoreDir: dir})
		if err != nil {
			return started{}, err
		}
		return started{server.Stop, []string{natsVariable + "=" + server.URL()}}, nil
	}})
}

func (s *servers) kafka(ctx context.Context) error {
	known, err := named(ctx, "Kafka", kafkaVariable, kafkad.Answers)
	if known {
		return err
	}
	start := func(ctx context.Context, dir string) (started, error) {
		server, err := kafkad.Start(ctx, kafkad.Config{Dir: dir})
		if err != nil {
			return started{}, err
		}
		return started{server.Kill, []string{kafkaVariable + "=" + server.Address()}}, nil
	}
	return s.start(ctx, "Kafka", kafkaVariable, "Install Java 17 (Debian: apt-get install openjdk-17-jre-headless)",
		source{"Java, version " + kafkad.Version, start}, source{"Docker", kafkaContainer})
}

func (s *servers) redis(ctx context.Context) error {
	known, err := named(ctx, "Redis", redisVariable, redisd.Answers)
	if known {
		return err
	}
	start := func(ctx context.Context, dir string) (started, error) {
		server, err := redisd.Start(ctx, redisd.Config{Dir: dir})
		if err != nil {
			return started{}, err
		}
		return started{server.Kill, []string{redisVariable + "=" + server.URL()}}, nil
	}
	return s.start(ctx, "Redis", redisVariable, "Install it (Debian: apt-get install redis-server)",
		source{"its package", start}, source{"Docker", redisContainer})
}

func say(server, source string, began time.Time) {
	fmt.Fprintf(os.Stderr, "env: %s from %s, ready in %v\n", server, source, time.Since(began).Round(time.Millisecond))
}
