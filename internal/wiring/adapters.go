package wiring

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
)

// requirement is a setting that a publisher or subscriber of Watermill needs. Their configuration is private, so isMet reads it by reflection.
type requirement struct {
	// module and pkg are the beginning and the end of the adapter's import path.
	module, pkg, remedy string
	isMet               func(config reflect.Value) bool
}

// These are constants of sarama, which the library does not link.
const (
	waitForAll      = -1
	offsetNewest    = -1
	readUncommitted = 0
)

// ofPublishers are not met if a later version keeps the setting elsewhere: a sink has a way past them.
var ofPublishers = []requirement{
	{"watermill-amqp", "/amqp", "set Publish.ConfirmDelivery", is("Publish.ConfirmDelivery", true)},
	{"watermill-kafka", "/kafka", "set OverwriteSaramaConfig with Producer.RequiredAcks = WaitForAll, Producer.Idempotent = true and Net.MaxOpenRequests = 1",
		is("OverwriteSaramaConfig.Producer.RequiredAcks", waitForAll)},
	{"watermill-nats/v2", "/pkg/nats", "enable JetStream", is("JetStream.Disabled", false)},
	{"watermill", "/pubsub/gochannel", "set Persistent or BlockPublishUntilSubscriberAck", func(config reflect.Value) bool {
		return is("Persistent", true)(config) || is("BlockPublishUntilSubscriberAck", true)(config)
	}},
}

// ofSubscribers are met in that case, since nothing could get past them.
var ofSubscribers = []requirement{
	{"watermill-kafka", "/kafka", "keeps no place in its topic: set ConsumerGroup", isNot("ConsumerGroup", "")},
	{"watermill-kafka", "/kafka", "skips the records of a partition for which its group has no offset yet: set OverwriteSaramaConfig.Consumer.Offsets.Initial to sarama.OffsetOldest",
		isNot("OverwriteSaramaConfig.Consumer.Offsets.Initial", offsetNewest)},
	{"watermill-kafka", "/kafka", "delivers the records of aborted transactions: set OverwriteSaramaConfig.Consumer.IsolationLevel to sarama.ReadCommitted",
		isNot("OverwriteSaramaConfig.Consumer.IsolationLevel", readUncommitted)},
	{"watermill-sql", "/sql", "acks rows of its queue that it has not delivered: set the schema's SubscribeBatchSize to 1", func(config reflect.Value) bool {
		offsets, size := field(config, "OffsetsAdapter"), field(config, "SchemaAdapter.SubscribeBatchSize")
		return !offsets.IsValid() || !strings.HasSuffix(offsets.Type().Name(), "QueueOffsetsAdapter") || !size.CanInt() || size.Int() == 1
	}},
	{"watermill-nats/v2", "/pkg/nats", "never redelivers a message: enable JetStream", isNot("JetStream.Disabled", true)},
	{"watermill-nats/v2", "/pkg/nats", "acks a message that is still in flight when it closes or times out: add nats.ManualAck() to JetStream.SubscribeOptions", func(config reflect.Value) bool {
		return hasOption(config, "ManualAck") || !field(config, "JetStream.SubscribeOptions").IsValid()
	}},
	{"watermill-nats/v2", "/pkg/nats", "gives up messages that have to wait: remove AckNone, AckAll and MaxDeliver from JetStream.SubscribeOptions", func(config reflect.Value) bool {
		return !hasOption(config, "AckNone") && !hasOption(config, "AckAll") && !hasOption(config, "MaxDeliver")
	}},
	{"watermill-amqp", "/amqp", "drops a message that has to wait: turn Consume.NoRequeueOnNack off", isNot("Consume.NoRequeueOnNack", true)},
	{"watermill-amqp", "/amqp", "loses its queue in a restart: turn Queue.Durable on, and Queue.AutoDelete and Queue.Exclusive off", func(config reflect.Value) bool {
		return isNot("Queue.Durable", false)(config) && isNot("Queue.AutoDelete", true)(config) && isNot("Queue.Exclusive", true)(config)
	}},
}

// CheckPublisher says what to change if a publisher of Watermill returns before its broker has confirmed. It accepts unknown publishers.
func CheckPublisher(publisher message.Publisher) error { return check(publisher, ofPublishers) }

// CheckSubscriber says what to change if a subscriber of Watermill would lose messages, or deliver aborted ones. It accepts unknown subscribers.
func CheckSubscriber(subscriber message.Subscriber) error { return check(subscriber, ofSubscribers) }

func check(adapter any, requirements []requirement) (unmet error) {
	value := indirect(reflect.ValueOf(adapter))
	if !value.IsValid() {
		return nil
	}
	path := value.Type().PkgPath()
	for _, required := range requirements {
		if strings.HasPrefix(path, "github.com/ThreeDotsLabs/"+required.module+"/") && strings.HasSuffix(path, required.pkg) && !required.isMet(field(value, "config")) {
			unmet = errors.Join(unmet, fmt.Errorf("%s: %s", value.Type(), required.remedy))
		}
	}
	return unmet
}

// is returns the test that a field exists, and has that value.
func is(path string, wanted any) func(reflect.Value) bool {
	return func(config reflect.Value) bool {
		found := field(config, path)
		if number, isNumber := wanted.(int); isNumber {
			return found.CanInt() && found.Int() == int64(number)
		}
		return found.Equal(reflect.ValueOf(wanted))
	}
}

func isNot(path string, unwanted any) func(reflect.Value) bool {
	return func(config reflect.Value) bool { return !is(path, unwanted)(config) }
}

// hasOption reports whether a subscription of nats.go has an option. Each is a closure that is named after its function.
func hasOption(config reflect.Value, function string) bool {
	options := field(config, "JetStream.SubscribeOptions")
	for i := 0; options.Kind() == reflect.Slice && i < options.Len(); i++ {
		if option := indirect(options.Index(i)); option.Kind() == reflect.Func && strings.Contains(runtime.FuncForPC(option.Pointer()).Name(), "."+function+".") {
			return true
		}
	}
	return false
}

// contextKeyType returns the type of the nearest key of ctx that is wanted, or nil. An adapter's keys are private, so only a context can name their type.
func contextKeyType(ctx context.Context, isWanted func(key reflect.Value) bool) reflect.Type {
	for link := indirect(reflect.ValueOf(ctx)); link.IsValid(); link = field(link, "Context") {
		if key := field(link, "key"); isWanted(key) {
			return key.Type()
		}
	}
	return nil
}

// field follows a path of names with dots between them. It returns the zero Value if there is no such field.
func field(value reflect.Value, path string) reflect.Value {
	for name := range strings.SplitSeq(path, ".") {
		if value.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		value = indirect(value.FieldByName(name))
	}
	return value
}

func indirect(value reflect.Value) reflect.Value {
	for value.Kind() == reflect.Pointer || value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	return value
}
