package watermill

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
)

// ErrUnconfirmed means that a publisher returns before the broker has confirmed, so that messages could be lost.
var ErrUnconfirmed = errors.New("publisher does not wait until the broker has confirmed")

// known lists the publishers that can be configured not to wait, by their module and the end of their package's path. waits reads
// their private configuration, and is false if a later version keeps that elsewhere.
var known = []struct {
	module, pkg, remedy string
	waits               func(publisher reflect.Value) bool
}{
	{"watermill-amqp", "/amqp", "set Publish.ConfirmDelivery", func(p reflect.Value) bool {
		return has(p, true, "config", "Publish", "ConfirmDelivery")
	}},
	{"watermill-kafka", "/kafka", "set OverwriteSaramaConfig with Producer.RequiredAcks = WaitForAll, Producer.Idempotent = true and Net.MaxOpenRequests = 1", func(p reflect.Value) bool {
		const waitForAll = -1
		acks, found := field(p, "config", "OverwriteSaramaConfig", "Producer", "RequiredAcks")
		return found && acks.CanInt() && acks.Int() == waitForAll
	}},
	{"watermill-nats/v2", "/pkg/nats", "enable JetStream", func(p reflect.Value) bool {
		return has(p, false, "config", "JetStream", "Disabled")
	}},
	{"watermill", "/pubsub/gochannel", "set Persistent or BlockPublishUntilSubscriberAck", func(p reflect.Value) bool {
		return has(p, true, "config", "Persistent") || has(p, true, "config", "BlockPublishUntilSubscriberAck")
	}},
}

// checkConfirms inspects the publisher's unexported configuration by reflection. It accepts unknown publishers.
func checkConfirms(publisher message.Publisher) error {
	value := reflect.ValueOf(publisher)
	kind := value.Type()
	if kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	path := kind.PkgPath()
	for _, one := range known {
		if strings.HasPrefix(path, "github.com/ThreeDotsLabs/"+one.module+"/") && strings.HasSuffix(path, one.pkg) && !one.waits(value) {
			return fmt.Errorf("%w: %s: %s; if you have, set AllowUnconfirmed", ErrUnconfirmed, kind, one.remedy)
		}
	}
	return nil
}

// has reports whether a [field] exists, and is a bool with that value.
func has(value reflect.Value, want bool, names ...string) bool {
	flag, found := field(value, names...)
	return found && flag.Kind() == reflect.Bool && flag.Bool() == want
}

// field follows names through structs and pointers.
func field(value reflect.Value, names ...string) (found reflect.Value, ok bool) {
	for _, name := range append([]string{""}, names...) {
		if name != "" {
			if value.Kind() != reflect.Struct {
				return reflect.Value{}, false
			}
			value = value.FieldByName(name)
		}
		for value.IsValid() && value.Kind() == reflect.Pointer {
			if value.IsNil() {
				return reflect.Value{}, false
			}
			value = value.Elem()
		}
		if !value.IsValid() {
			return reflect.Value{}, false
		}
	}
	return value, true
}
