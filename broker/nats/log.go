package nats

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/horizon"
)

var _ horizon.Log = (*connection)(nil)

// Backlog reads the limits of the stream; see [horizon.Pausable].
func (c *connection) Backlog(ctx context.Context, topic string) horizon.Backlog {
	stream, err := c.streamOf(ctx, topic)
	if errors.Is(err, errNoStream) {
		return horizon.Backlog{Keeps: createdKeeps}
	} else if err != nil {
		return horizon.Backlog{Limit: "the stream's limits"}
	}
	return backlogOf(stream.CachedInfo().Config)
}

func backlogOf(config jetstream.StreamConfig) horizon.Backlog {
	found := horizon.Backlog{Keeps: config.MaxAge}
	if config.Discard == jetstream.DiscardOld && max(config.MaxMsgs, config.MaxBytes) > 0 || config.MaxMsgsPerSubject > 0 && !config.DiscardNewPerSubject {
		found.Limit = "the stream's limit of messages or bytes"
	}
	return found
}

// logOf returns the stream of a topic, or nil if there is none yet. One that drops what is acked is [horizon.ErrNoLog].
func (c *connection) logOf(ctx context.Context, topic string) (jetstream.Stream, error) {
	switch stream, err := c.streamOf(ctx, topic); {
	case errors.Is(err, errNoStream):
		return nil, nil
	case err != nil:
		return nil, err
	case stream.CachedInfo().Config.Retention != jetstream.LimitsPolicy:
		return nil, horizon.ErrNoLog
	default:
		return stream, nil
	}
}

// Position takes the end from the stream, and not from this machine's clock; see [horizon.Log].
func (c *connection) Position(ctx context.Context, group, topic string, from time.Time) (at horizon.Position, err error) {
	stream, err := c.logOf(ctx, topic)
	if stream == nil {
		return at, err
	}
	if _, err := stream.Consumer(ctx, group); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		return at, cmp.Or(err, horizon.ErrHasPosition)
	}
	switch state := stream.CachedInfo().State; {
	case state.Msgs == 0:
	case from.IsZero(), from.After(state.LastTime):
		at.Time = state.LastTime.Add(time.Nanosecond)
	case from.After(state.FirstTime):
		at.Time = from
	}
	return at, nil
}

// Lost can't tell of which subjects the deleted messages were; see [horizon.Log].
func (c *connection) Lost(ctx context.Context, topic string, had time.Time) (string, error) {
	var state jetstream.StreamState
	if stream, err := c.streamOf(ctx, topic); err == nil {
		state = stream.CachedInfo().State
	} else if !errors.Is(err, errNoStream) {
		return "", err
	}
	switch {
	case state.Msgs < state.LastSeq:
		return fmt.Sprintf("its stream still holds %d of %d messages", state.Msgs, state.LastSeq), nil
	case !had.IsZero() && (state.Msgs == 0 || state.FirstTime.After(had)):
		return horizon.Remade, nil
	}
	return "", nil
}
