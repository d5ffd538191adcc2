//go:build !norabbitmq

package e2e_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	sink "github.com/oncebox/oncebox/outbox/sink/amqp"
	"github.com/oncebox/oncebox/store"
)

// operate opens a channel for what an operator does in the virtual host.
func (s *amqpShop) operate() *amqp091.Channel {
	s.t.Helper()
	address, config := s.connection("operator")
	conn, err := amqp091.DialConfig(address, config)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	channel, err := conn.Channel()
	require.NoError(s.t, err)
	return channel
}

// manageAs is the management API's address for a user.
func manageAs(t *testing.T, user string) string {
	t.Helper()
	_, host, found := strings.Cut(os.Getenv("ONCEBOX_AMQP_MANAGEMENT_URL"), "@")
	require.True(t, found)
	return fmt.Sprintf("http://%s:%s@%s", user, user, host)
}

// The table of permissions in docs/brokers/rabbitmq.md.
func TestAMQP_ThesePermissionsAreEnough(t *testing.T) {
	t.Parallel()
	for what, row := range map[string]struct{ exchange, configure string }{
		"the queue is there":           {"", ""},
		"the worker makes it":          {"", "^orders$"},
		"an exchange has its messages": {"events", ""},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			s := openAMQPShop(t)
			writes := `^amq\.default$`
			if row.exchange != "" {
				writes = "^events$"
				require.NoError(t, s.operate().ExchangeDeclare("events", "topic", true, false, false, false, nil))
			}
			if row.configure == "" {
				operator := s.operate()
				_, err := operator.QueueDeclare(s.queue, true, false, false, false, nil)
				require.NoError(t, err)
				if row.exchange != "" {
					require.NoError(t, operator.QueueBind(s.queue, "#", row.exchange, false, nil))
				}
			}
			relay, worker := makeAMQPUser(t, s.host, "", "", writes, ""), makeAMQPUser(t, s.host, "management", row.configure, "", "^orders$")
			s.worker(func(c *amqp.Config) {
				c.Connection.SASL, c.Make, c.ManagementURL = login(worker), row.configure != "", manageAs(t, worker)
			})
			s.relay(func(c *sink.Config) {
				c.Connection.SASL = login(relay)
				c.Route = func(one store.Outgoing) (string, string) { return row.exchange, one.Topic }
			})
			s.send(20)
			s.handled()
		})
	}
}

func TestAMQP_TheRelayNamesThePermissionThatItLacks(t *testing.T) {
	t.Parallel()
	for fact, row := range map[string]struct{ writes, says string }{
		"to write":                {"^orders$", "exchange amq.default: the user needs the permission to write to it"},
		"to use the virtual host": {"none", "access to vhost"},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			s := openAMQPShop(t)
			user := makeAMQPUser(t, s.host, "", "", row.writes, "")
			if row.writes == "none" {
				askRabbit(t, http.MethodDelete, "permissions/"+s.host+"/"+user, "")
			}
			_, err := s.operate().QueueDeclare(s.queue, true, false, false, false, nil)
			require.NoError(t, err)
			began := time.Now()
			s.relay(func(c *sink.Config) { c.Connection.SASL = login(user) })
			s.send(20)
			s.hears(row.says)
			t.Logf("named %v after the relay's start", time.Since(began).Round(time.Millisecond))
			permit(t, s.host, user, "", `^amq\.default$`, "")
			s.worker(nil)
			s.handled()
		})
	}
}

func TestAMQP_TheWorkerNamesThePermissionThatItLacks(t *testing.T) {
	t.Parallel()
	s := openAMQPShop(t)
	_, err := s.operate().QueueDeclare(s.queue, true, false, false, false, nil)
	require.NoError(t, err)
	start := func(user string, change func(*amqp.Config)) error {
		config := amqp.Config{Queue: s.queue}
		config.URL, config.Connection = s.connection("worker")
		config.Connection.SASL = login(user)
		change(&config)
		sub, err := amqp.NewSubscriber(config)
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = sub.Close() })
		_, err = sub.Subscribe(t.Context(), config.Queue)
		return err
	}
	reader, other := makeAMQPUser(t, s.host, "", "", "", "^orders$"), makeAMQPUser(t, s.host, "", "^orders$", ".*", "")
	require.ErrorContains(t, start(other, func(*amqp.Config) {}), "queue orders: consume: the user needs the permission to read it")
	require.ErrorContains(t, start(reader, func(c *amqp.Config) { c.Queue, c.Make = "refunds", true }), "queue refunds: the user needs the permission to configure it")
	require.ErrorContains(t, start(reader, func(c *amqp.Config) { c.ManagementURL = manageAs(t, reader) }), "its user needs the tag management")

	s.worker(func(c *amqp.Config) { c.Connection.SASL = login(reader) })
	permit(t, s.host, reader, "", "", "")
	closeConnection(t, s.host+"worker")
	s.hears("the user needs the permission to read it")
	permit(t, s.host, reader, "", "", "^orders$")
	s.relay(nil)
	s.send(20)
	s.handled()
}
