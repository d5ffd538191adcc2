//go:build !norabbitmq

package e2e_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store/postgres"
)

// amqpShop is the way of orders: from an outbox, through a queue of a virtual host of its own, into a table.
type amqpShop struct {
	*bed
	host, queue string
	st          *postgres.Store
	secret      *amqpSecret
	heard       *amqpLog // what relay and worker log
	sent        []string
}

// amqpSecret is what a program logs in with, as from a file that somebody changes.
type amqpSecret struct {
	mu   sync.Mutex // guards the rest
	user amqp091.PlainAuth
}

func (*amqpSecret) Mechanism() string { return "PLAIN" }

// Response is asked for with each new connection.
func (s *amqpSecret) Response() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.user.Response()
}

func (s *amqpSecret) change(name, password string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.user = amqp091.PlainAuth{Username: name, Password: password}
}

// amqpLog is a log that can be searched while it is written.
type amqpLog struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (h *amqpLog) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.Write(line)
}

func (h *amqpLog) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.String()
}

func (h *amqpLog) logger() *slog.Logger { return slog.New(slog.NewTextHandler(h, nil)) }

// askRabbit talks to the management API. What is to be deleted may be gone.
func askRabbit(t *testing.T, method, path, body string) (answered []byte) {
	t.Helper()
	request, err := http.NewRequestWithContext(context.WithoutCancel(t.Context()), method,
		os.Getenv("ONCEBOX_AMQP_MANAGEMENT_URL")+"/api/"+path, strings.NewReader(body))
	require.NoError(t, err)
	answer, err := http.DefaultClient.Do(request)
	require.NoError(t, err, "ONCEBOX_AMQP_MANAGEMENT_URL must name the management API of a RabbitMQ; run `make test/all`")
	defer func() { _ = answer.Body.Close() }()
	gone := method == http.MethodDelete && answer.StatusCode == http.StatusNotFound
	require.True(t, gone || answer.StatusCode < http.StatusMultipleChoices, "%s %s: %s", method, path, answer.Status)
	answered, err = io.ReadAll(answer.Body)
	require.NoError(t, err)
	return answered
}

// makeAMQPUser makes a user, whose password is its name, with permissions as the management API takes them.
func makeAMQPUser(t *testing.T, host, tags, configure, write, read string) (name string) {
	t.Helper()
	name = "user-" + uuid.NewString()
	askRabbit(t, http.MethodPut, "users/"+name, fmt.Sprintf(`{"password": %q, "tags": %q}`, name, tags))
	t.Cleanup(func() { askRabbit(t, http.MethodDelete, "users/"+name, "") })
	permit(t, host, name, configure, write, read)
	return name
}

func permit(t *testing.T, host, user, configure, write, read string) {
	t.Helper()
	askRabbit(t, http.MethodPut, "permissions/"+host+"/"+user, fmt.Sprintf(`{"configure": %q, "write": %q, "read": %q}`, configure, write, read))
}

// openAMQPShop makes the virtual host, with a user that may do all in it.
func openAMQPShop(t *testing.T) *amqpShop {
	t.Helper()
	s := &amqpShop{bed: setup(t), host: "shop-" + uuid.NewString(), queue: "orders", secret: new(amqpSecret), heard: new(amqpLog)}
	askRabbit(t, http.MethodPut, "vhosts/"+s.host, "")
	t.Cleanup(func() { askRabbit(t, http.MethodDelete, "vhosts/"+s.host, "") })
	user := makeAMQPUser(t, s.host, "", ".*", ".*", ".*")
	s.secret.change(user, user)
	var err error
	s.st, err = postgres.New(s.db.Pool, postgres.Config{Schema: s.db.Schema})
	require.NoError(t, err)
	return s
}

// connection is how relay and worker connect, each under its name. The address has no user.
func (s *amqpShop) connection(name string) (url string, config amqp091.Config) {
	s.t.Helper()
	address, err := amqp091.ParseURI(rabbitURL())
	require.NoError(s.t, err)
	return fmt.Sprintf("amqp://%s:%d/%s", address.Host, address.Port, s.host), amqp091.Config{
		SASL: []amqp091.Authentication{s.secret}, Properties: amqp091.Table{"connection_name": s.host + name},
	}
}

// login is the one of a user whose password is its name.
func login(user string) []amqp091.Authentication {
	return []amqp091.Authentication{&amqp091.PlainAuth{Username: user, Password: user}}
}

// relay publishes the outbox until the test ends. Its queue is the topic.
func (s *amqpShop) relay(change func(*sink.Config)) {
	s.t.Helper()
	config := sink.Config{PublishTimeout: 20 * time.Second}
	config.URL, config.Connection = s.connection("relay")
	if change != nil {
		change(&config)
	}
	to, err := sink.New(config)
	require.NoError(s.t, err)
	s.t.Cleanup(to.Close)
	s.relayBy(to)
}

func (s *amqpShop) relayBy(to outbox.Sink) {
	s.t.Helper()
	relay, err := outbox.NewRelay(s.st, to, outbox.RelayConfig{
		PollMax: 20 * time.Millisecond, Logger: s.heard.logger(), MaxAttempts: 2, RetryMin: time.Millisecond, RetryMax: 10 * time.Millisecond,
	})
	require.NoError(s.t, err)
	running, stop := context.WithCancel(context.WithoutCancel(s.t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(running) }()
	s.t.Cleanup(func() {
		stop()
		require.NoError(s.t, <-ended)
	})
}

// worker writes the orders of the queue into the table, until the test ends.
func (s *amqpShop) worker(change func(*amqp.Config)) {
	s.t.Helper()
	config := amqp.Config{Queue: s.queue, NackDelay: 20 * time.Millisecond, Logger: watermill.NewSlogLogger(s.heard.logger())}
	config.URL, config.Connection = s.connection("worker")
	if change != nil {
		change(&config)
	}
	sub, err := amqp.NewSubscriber(config)
	require.NoError(s.t, err)
	messages, err := sub.Subscribe(context.WithoutCancel(s.t.Context()), s.queue)
	require.NoError(s.t, err)
	write := s.consumer(s.db.Pool, nil).Middleware(s.write)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for msg := range messages {
			if _, err := write(msg); err != nil {
				msg.Nack()
				continue
			}
			msg.Ack()
		}
	}()
	s.t.Cleanup(func() {
		require.NoError(s.t, sub.Close())
		<-ended
	})
}

// send commits orders, each in a transaction of its own.
func (s *amqpShop) send(count int) {
	s.t.Helper()
	for range count {
		id := fmt.Sprint(len(s.sent))
		s.sent = append(s.sent, id)
		require.NoError(s.t, pgx.BeginFunc(s.t.Context(), s.db.Pool, func(tx pgx.Tx) error {
			return outbox.Append(s.t.Context(), s.st.Tx(tx), outbox.Message{
				Topic: s.queue, Key: fmt.Sprint(len(s.sent) % 5), Headers: map[string]string{"order_id": id}, Payload: []byte("{}"),
			})
		}))
	}
	s.st.Wake()
}

// handled waits until all that was sent has taken effect, once each.
func (s *amqpShop) handled() {
	s.t.Helper()
	require.Eventually(s.t, func() bool {
		var count int
		require.NoError(s.t, s.db.Pool.QueryRow(s.t.Context(), `SELECT count(DISTINCT order_id) FROM `+pgx.Identifier{s.db.Schema, "effect"}.Sanitize()).Scan(&count))
		return count == len(s.sent)
	}, patience, 10*time.Millisecond, "%s", s.heard)
	s.onceEach(s.sent...)
	require.NotContains(s.t, s.heard.String(), "message is dead")
}
