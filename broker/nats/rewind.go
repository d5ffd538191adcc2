package nats

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/restore"
)

// Rewind resets the durable, or else makes it again with its settings; see [horizon.Log].
func (c *connection) Rewind(ctx context.Context, group, topic string, to horizon.Position) (begins horizon.Position, err error) {
	stream, err := c.logOf(ctx, topic)
	if stream == nil {
		return begins, err
	}
	about := stream.CachedInfo()
	var sequence uint64 // 0 if only the time counts
	if next := to.Offsets[0]; next > 0 && !isRemade(horizon.Mark{Topic: to.Within, Next: to.Offsets}, about) {
		sequence = uint64(next)
	}
	if begins.Time = to.Time; sequence > about.State.LastSeq && about.State.Msgs > 0 {
		begins.Time = about.State.LastTime.Add(time.Nanosecond)
	} else if sequence > 0 {
		if stamp, _ := c.firstFrom(ctx, stream, topic, sequence); !stamp.IsZero() {
			begins.Time = stamp
		}
	}
	durable, err := stream.Consumer(ctx, group)
	if errors.Is(err, jetstream.ErrConsumerNotFound) {
		return begins, nil
	} else if err != nil {
		return begins, fmt.Errorf("look up its durable: %w", err)
	}
	held := durable.CachedInfo()
	if sequence > 0 {
		if sequence = min(sequence, held.AckFloor.Stream+1); held.Delivered.Stream < sequence && held.NumAckPending == 0 && held.Delivered.Consumer > 0 {
			return begins, nil
		}
		resetting, cancel := context.WithTimeout(ctx, peekTimeout)
		defer cancel()
		if _, err := stream.ResetConsumerToSequence(resetting, group, sequence); err == nil { // it takes NATS 2.14, and a right
			return begins, nil
		}
	} else if oldest, _ := c.firstFrom(ctx, stream, topic, held.AckFloor.Stream+1); !oldest.IsZero() && oldest.Before(begins.Time) {
		return begins, nil
	}
	return begins, remake(ctx, stream, held.Config, sequence, begins.Time)
}

// remake deletes a durable, and makes it again at a sequence, or else at a time, or else at the start.
func remake(ctx context.Context, stream jetstream.Stream, config jetstream.ConsumerConfig, sequence uint64, at time.Time) error {
	config.DeliverPolicy, config.OptStartSeq, config.OptStartTime = jetstream.DeliverAllPolicy, sequence, nil
	if sequence > 0 {
		config.DeliverPolicy = jetstream.DeliverByStartSequencePolicy
	} else if !at.IsZero() {
		config.DeliverPolicy, config.OptStartTime = jetstream.DeliverByStartTimePolicy, &at
	}
	if err := stream.DeleteConsumer(ctx, config.Durable); err != nil {
		return fmt.Errorf("its durable can be neither reset nor deleted, so delete it yourself: %w", err)
	}
	if _, err := stream.CreateConsumer(ctx, config); err != nil {
		return fmt.Errorf("make its durable again: %w", err)
	}
	return nil
}

// Newest is the time of the stream's last message; see horizon.Positioned.
func (c *connection) Newest(ctx context.Context, topic string) (time.Time, error) {
	stream, err := c.logOf(ctx, topic)
	if stream == nil {
		return time.Time{}, err
	}
	return restore.Later(stream.CachedInfo().State.LastTime, time.Unix(0, 0)), nil
}
