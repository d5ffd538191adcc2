package consumertest

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/msgtype"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Recording is what a handler has published and canceled with the context of [Record]. It is safe for concurrent use.
type Recording struct {
	encode func(value any) (*message.Message, error)

	mu        sync.Mutex
	published []Published
	waiting   []outbox.Message // the delayed ones that are not canceled
	canceled  []outbox.Delayed
}

// Published is one call of oncebox.Publish.
type Published struct {
	// Message is what would be stored, after the edits of the call. Its ID is empty unless an edit has set one.
	outbox.Message
	// Value is the argument of the call.
	Value any
}

// Record returns a context for a unit test of a handler that calls oncebox.Publish or oncebox.Cancel. It needs no database and no
// running service. There is no transaction either: a call is recorded even if the handler then fails.
//
// Values are encoded by their tags if s is nil. Pass your *oncebox.Service instead if it has described them with oncebox.Describe.
// Publish fails as in a service for a value without its key, or an invalid topic. Cancel returns how many of the delayed
// messages that were published with this context it has matched. oncebox.ContextOf returns the context itself.
func Record(t testing.TB, s interface {
	Encode(value any) (*message.Message, error)
},
) (context.Context, *Recording) {
	t.Helper()
	r := &Recording{encode: new(msgtype.Registry).Encode}
	if s != nil {
		r.encode = s.Encode
	}
	return rehearsal.Recorder{Publish: r.publish, Cancel: r.cancel}.In(t.Context()), r
}

// Published returns the calls of oncebox.Publish that have succeeded, in order.
func (r *Recording) Published() []Published {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.published)
}

// Canceled returns the arguments of the calls of oncebox.Cancel that have succeeded, in order.
func (r *Recording) Canceled() []outbox.Delayed {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.canceled)
}

func (r *Recording) publish(ctx context.Context, topic string, value any, edits []func(*outbox.Message)) error {
	msg, err := r.encode(value)
	if err != nil {
		return err
	}
	encoded, err := outbox.Config{}.Encode(ctx, topic, msg)
	if err != nil {
		return err
	}
	for _, edit := range edits {
		edit(&encoded)
	}
	if err := encoded.Validate(store.DefaultMaxMessageBytes); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.published = append(r.published, Published{encoded, value}); encoded.Delay > 0 {
		r.waiting = append(r.waiting, encoded)
	}
	return nil
}

func (r *Recording) cancel(which outbox.Delayed) (canceled int, err error) {
	if err := which.Validate(); err != nil {
		return 0, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	before := len(r.waiting)
	r.waiting = slices.DeleteFunc(r.waiting, func(one outbox.Message) bool {
		return one.Topic == which.Topic && (which.ID == "" || one.ID == which.ID) && (which.Key == "" || one.Key == which.Key)
	})
	r.canceled = append(r.canceled, which)
	return before - len(r.waiting), nil
}
