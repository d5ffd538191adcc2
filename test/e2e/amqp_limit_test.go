//go:build !norabbitmq

package e2e_test

import (
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

func TestAMQPLanes_AMessageNearTheDeliveryLimitIsLogged(t *testing.T) {
	t.Parallel()
	queue := makeAMQPQueue(t, singleReader(amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum, "x-delivery-limit": 4}))
	queue.sendAll("a1")
	way, log, config := new(cable), watermill.NewCaptureLogger(), queue.laned()
	config.Connection.Dial, config.ManagementURL, config.MaxAttempts, config.Logger = way.dial, queue.managed().ManagementURL, 2, log
	messages := queue.read(config)
	for returns := range 3 {
		msg, logged := next(t, messages), false
		for _, line := range log.Captured()[watermill.ErrorLogLevel] {
			logged = logged || strings.Contains(line.Msg, "delivery limit")
		}
		if require.Equal(t, returns == 2, logged); !logged {
			way.cut()
		}
		msg.Ack()
	}
}
