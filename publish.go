package oncebox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/rehearsal"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// Publish stores a message in the transaction of ctx, and the relay publishes it if and only if that commits. ctx is
// that of a handler, of a saga's local step, or of a write that was passed to consumer.Settle. Otherwise the error
// wraps [store.ErrNoTx]; for a transaction of your own, see [Service.PublishTx]. In a handler of [HandleAll], pass
// [ContextOf] a message. In a unit test, pass the context of consumertest.Record.
//
// value is encoded as by [Service.Encode]. The message gets an ID that is the same on every run of the handler, and the
// trace and correlation ID of the handler's message. Each edit may then change it, for example to add a Delay. If the
// broker could never send its topic or a header, the error wraps [store.ErrMessage].
func Publish(ctx context.Context, topic string, value any, edits ...func(*outbox.Message)) error {
	inside, known := ctx.Value(scopeKey{}).(scope)
	if !known {
		test, has := rehearsal.RecorderIn(ctx)
		if !has {
			return fmt.Errorf("publish: %w", noServiceError{})
		} else if err := test.Publish(ctx, topic, value, edits); err != nil {
			return fmt.Errorf("publish %T: %w", value, err)
		}
		return nil
	}
	if inside.batch != nil && inside.message == nil {
		return fmt.Errorf("publish %T: %w", value, errWhoseEvent)
	} else if inside.batch != nil {
		inside.batch.use(inside.index)
	}
	err := inside.publish(ctx, appenderOf(inside.of.db.store), topic, value, edits)
	if errors.Is(err, store.ErrNoTx) {
		return fmt.Errorf("%w; a leased handler publishes where it books, a job in consumer.Settle, and other code with PublishTx", err)
	}
	return err
}

// noServiceError is a [store.ErrNoTx] without its advice, which is for consumers outside a service.
type noServiceError struct{}

func (noServiceError) Error() string {
	return "the context is not from a service: pass on that of the handler, or use the service's PublishTx or CancelTx; in a unit test, use consumertest.Record"
}
func (noServiceError) Unwrap() error { return store.ErrNoTx }

// PublishTx is like [Publish], in a transaction of your own on the service's database. The message's ID is random. On
// DynamoDB, call it within the store's Transact, with the ctx and tx of that.
//
// The service does not see your COMMIT, so the relay finds the message at its next poll, or when you call the store's Wake.
func (s *Service[Tx]) PublishTx(ctx context.Context, tx Tx, topic string, value any, edits ...func(*outbox.Message)) error {
	if s.unusable {
		return errors.New("publish: the configuration of the database is wrong; Run says how")
	}
	return scope{of: &s.core}.publish(ctx, s.appender(s.db.store, tx), topic, value, edits)
}

// Cancel takes back delayed messages in the transaction of ctx, which is as for [Publish], and returns how many were
// still waiting; see [outbox.Cancel]. Select them by their ordering key, or by an ID that an edit has given them. The
// ordering key of a type with a Tenant is dedup.JoinParts(tenant, key).
func Cancel(ctx context.Context, which outbox.Delayed) (canceled int, err error) {
	inside, known := ctx.Value(scopeKey{}).(scope)
	if !known {
		if test, has := rehearsal.RecorderIn(ctx); has {
			return test.Cancel(which)
		}
		return 0, fmt.Errorf("cancel delayed messages: %w", noServiceError{})
	}
	return inside.of.cancel(ctx, appenderOf(inside.of.db.store), which)
}

// CancelTx is like [Cancel], in a transaction of your own on the service's database.
func (s *Service[Tx]) CancelTx(ctx context.Context, tx Tx, which outbox.Delayed) (canceled int, err error) {
	if s.unusable {
		return 0, errors.New("cancel delayed messages: the configuration of the database is wrong; Run says how")
	}
	return s.cancel(ctx, s.appender(s.db.store, tx), which)
}

// cancel warns if it finds nothing by a key that may lack its tenant.
func (c *core) cancel(ctx context.Context, from store.Appender, which outbox.Delayed) (canceled int, err error) {
	canceled, err = takeBack(ctx, from, which)
	if err == nil && canceled == 0 && which.Key != "" && c.types.MayLackTenant(which.Key) {
		const text = "nothing is canceled by an ordering key without a tenant"
		c.warned.Log(ctx, c.config.Logger, slog.LevelWarn, text, text, "topic", which.Topic,
			"next", "if the message's type has a Tenant, its ordering key is dedup.JoinParts(tenant, key)")
	}
	return canceled, err
}

func (s scope) publish(ctx context.Context, to store.Appender, topic string, value any, edits []func(*outbox.Message)) error {
	encoded, err := s.encode(ctx, topic, value, edits)
	if err == nil {
		err = rebuild.Append(ctx, to, encoded)
	}
	if err != nil {
		return fmt.Errorf("publish %T: %w", value, err)
	}
	if s.feeds != nil {
		s.feeds.note(encoded)
	}
	return nil
}

// encode returns a value as a message that the service's broker can send.
func (s scope) encode(ctx context.Context, topic string, value any, edits []func(*outbox.Message)) (encoded outbox.Message, err error) {
	msg, err := s.of.types.Encode(value)
	if err == nil {
		encoded, err = s.outbox.Encode(ctx, topic, msg)
	}
	if err != nil {
		return encoded, err
	}
	for _, edit := range edits {
		edit(&encoded)
	}
	encoded.Headers = restore.Date(ctx, encoded.Headers, encoded.Delay) // an edit may have delayed it
	return encoded, s.of.refuse(encoded)
}

// Encode returns a value as the message that [Publish] would send, without an ID, for tests and for other publishers.
// Its metadata "name" is its type, and outbox.MetadataKey its ordering key: the fields tagged once:"order", or else its
// key. If one of those is missing, that is an error. A *message.Message, a []byte or a
// json.RawMessage stays as it is.
func (s *Service[Tx]) Encode(value any) (*message.Message, error) {
	msg, err := s.types.Encode(value)
	if err != nil {
		return nil, fmt.Errorf("encode %T: %w", value, err)
	}
	return msg, nil
}
