package amqp

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	amqp "github.com/rabbitmq/amqp091-go"
)

// ErrUnordered means that OrderingKey is set for a queue that can't keep an order: it lacks x-single-active-consumer, or
// has x-max-priority. With ManagementURL that is always found. Without it, the user needs the configure permission, and
// other arguments of the queue may hide the answer; the subscriber then logs what it assumes.
var ErrUnordered = errors.New("OrderingKey: queue keeps no order")

var (
	errManyReaders = fmt.Errorf("%w: it lacks %s, which is set only when a queue is declared: make a new queue with it, or do without order, and so without OrderingKey or a service's Concurrency", ErrUnordered, amqp.SingleActiveConsumerArg)
	errPriorities  = fmt.Errorf("%w: it has %s", ErrUnordered, maxPriorityArg)
)

const maxPriorityArg = "x-max-priority"

// checkOrder refuses a queue that can't keep an order. No policy can set these arguments.
func (q queueDescription) checkOrder() error {
	if highest, _ := q.Arguments[maxPriorityArg].(float64); highest > 0 {
		return errPriorities
	}
	if single, _ := q.Arguments[amqp.SingleActiveConsumerArg].(bool); !single {
		return errManyReaders
	}
	return nil
}

// checkOrder does without the management API, and logs if that is not enough.
func (s *session) checkOrder(ctx context.Context, config Config) error {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = s.conn.CloseDeadline(time.Now()) })()
	known, err := s.probeOrder(config.Queue)
	if !known && err == nil {
		config.Logger.Info("OrderingKey assumes that the queue has x-single-active-consumer and no x-max-priority; set ManagementURL to have that checked",
			watermill.LogFields{"queue": config.Queue})
	}
	return err
}

// probeOrder declares the queue with an invalid x-single-active-consumer, so that it can't create one. The server's
// refusal names the first argument that differs, and the queue's own value.
func (s *session) probeOrder(queue string) (known bool, err error) {
	channel, err := s.conn.Channel() // the refusal closes it
	if err != nil {
		return false, fmt.Errorf("open channel: %w", err)
	}
	const durable, autoDelete, exclusive, noWait = true, false, false, false
	_, err = channel.QueueDeclare(queue, durable, autoDelete, exclusive, noWait, amqp.Table{amqp.SingleActiveConsumerArg: "?"})
	if refused, is := errors.AsType[*amqp.Error](err); is && refused.Server && refused.Recover {
		return orderIn(refused.Reason)
	}
	return false, err
}

// orderIn reads the answer to probeOrder. The server cuts it to 255 bytes, so its end may be missing.
func orderIn(refusal string) (known bool, err error) {
	const differs = "PRECONDITION_FAILED - inequivalent arg "
	switch {
	case strings.HasPrefix(refusal, differs+"'"+maxPriorityArg+"'") && !strings.Contains(refusal, "but current is the value '0'"):
		return true, errPriorities
	case !strings.HasPrefix(refusal, differs+"'"+amqp.SingleActiveConsumerArg+"'"):
		return false, nil
	case strings.HasSuffix(refusal, "but current is none"), strings.HasSuffix(refusal, "but current is 'false'"):
		return true, errManyReaders
	}
	return strings.HasSuffix(refusal, "but current is 'true'"), nil
}

// priorities notices when messages differ in their priority.
type priorities struct {
	first      uint8
	seen, told bool
}

// differ reports true once, for the first priority that is unlike those before.
func (p *priorities) differ(priority uint8) bool {
	if !p.seen {
		p.first, p.seen = priority, true
	}
	if p.told || priority == p.first {
		return false
	}
	p.told = true
	return true
}
