//go:build !norabbitmq

package e2e_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmamqp "github.com/ThreeDotsLabs/watermill-amqp/v3/pkg/amqp"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	wmsink "github.com/oncebox/oncebox/outbox/sink/watermill"
)

// What operators do to a RabbitMQ that is in use. Relay and worker go on by themselves.
func TestAMQP_OrdersSurviveWhatOperatorsDo(t *testing.T) {
	t.Parallel()
	for what, do := range map[string]func(s *amqpShop) (mended time.Time){
		"another password": func(s *amqpShop) time.Time {
			user := s.secret.user.Username
			askRabbit(s.t, http.MethodPut, "users/"+user, `{"password": "another", "tags": ""}`)
			closeConnection(s.t, s.host+"relay") // or it would go on
			closeConnection(s.t, s.host+"worker")
			s.send(50)
			s.hears("username or password not allowed")
			s.secret.change(user, "another")
			return time.Now()
		},
		"another user": func(s *amqpShop) time.Time {
			user, next := s.secret.user.Username, makeAMQPUser(s.t, s.host, "", ".*", ".*", ".*")
			s.secret.change(next, next)
			askRabbit(s.t, http.MethodDelete, "users/"+user, "") // and its connections
			s.send(50)
			return time.Now()
		},
		"another virtual host of the same name": func(s *amqpShop) time.Time {
			askRabbit(s.t, http.MethodDelete, "vhosts/"+s.host, "")
			s.send(50)
			s.hears("vhost")
			askRabbit(s.t, http.MethodPut, "vhosts/"+s.host, "")
			permit(s.t, s.host, s.secret.user.Username, ".*", ".*", ".*")
			return time.Now()
		},
		"another queue of the same name": func(s *amqpShop) time.Time {
			address, config := s.connection("operator")
			conn, err := amqp091.DialConfig(address, config)
			require.NoError(s.t, err)
			defer conn.Close()
			channel, err := conn.Channel()
			require.NoError(s.t, err)
			_, err = channel.QueueDelete(s.queue, false, false, false)
			require.NoError(s.t, err)
			s.send(50)
			return time.Now() // the worker makes it
		},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s := openAMQPShop(t)
			s.worker(func(c *amqp.Config) { c.Make = true })
			s.relay(nil)
			s.send(50)
			s.handled()
			mended := do(s)
			s.handled()
			t.Logf("all orders are handled %v after it", time.Since(mended).Round(time.Millisecond))
		})
	}
}

// The errors of an adapter are plain text. None of them is a message's fault as long as others don't get through.
func TestRelay_APublisherOfWatermillThatIsNotConnectedCostsNoMessage(t *testing.T) {
	t.Parallel()
	s := openAMQPShop(t)
	user := makeAMQPUser(t, s.host, "", "", ".*", "")
	address, connection := s.connection("relay")
	connection.SASL = login(user)
	config := wmamqp.NewDurableQueueConfig(address)
	config.Connection.AmqpConfig = &connection
	config.Publish.ConfirmDelivery = true
	publisher, err := wmamqp.NewPublisher(config, watermill.NewSlogLogger(s.heard.logger()))
	require.NoError(t, err)
	t.Cleanup(func() { _ = publisher.Close() })
	to, err := wmsink.New(publisher, wmsink.Config{})
	require.NoError(t, err)
	s.relayBy(to)
	s.worker(func(c *amqp.Config) { c.Make = true })
	s.send(20)
	s.handled()
	askRabbit(t, http.MethodPut, "users/"+user, `{"password": "another", "tags": ""}`)
	closeConnection(t, s.host+"relay")
	s.hears("Received close notification") // until then Publish is a data race: see handleConnectionClose in watermill-amqp 3.0.2
	s.send(100)
	s.hears("not connected to AMQP")
	askRabbit(t, http.MethodPut, "users/"+user, fmt.Sprintf(`{"password": %q, "tags": ""}`, user))
	s.handled()
}

// hears waits until relay, worker or publisher has logged words.
func (s *amqpShop) hears(words string) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return strings.Contains(s.heard.String(), words) }, patience, 10*time.Millisecond, "%s", s.heard)
}
