package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncebox/oncebox/internal/horizon"
)

// Rewind commits the offsets, which Kafka accepts only for a group without members; see [horizon.Log].
func (c *connection) Rewind(ctx context.Context, group, topic string, to horizon.Position) (begins horizon.Position, err error) {
	err = despiteElections(ctx, func() error { begins, err = c.rewind(ctx, group, topic, to); return err })
	if errors.Is(err, kerr.UnknownMemberID) {
		err = horizon.ErrInUse
	}
	return begins, err
}

func (c *connection) rewind(ctx context.Context, group, topic string, to horizon.Position) (begins horizon.Position, err error) {
	id, err := c.idOf(ctx, topic)
	if id == "" {
		return begins, err
	}
	if begins = (horizon.Position{Within: id, Offsets: to.Offsets}); to.Within != id {
		firsts, err := c.admin.ListOffsetsAfterMilli(ctx, max(to.Time.UnixMilli(), 0), topic)
		if err = cmp.Or(err, firsts.Error()); err != nil {
			return begins, fmt.Errorf("list the topic's offsets: %w", err)
		}
		begins.Offsets = make(map[int32]int64)
		for partition, first := range firsts[topic] {
			begins.Offsets[partition] = first.Offset
		}
	}
	starts, err := c.admin.ListStartOffsets(ctx, topic)
	if err = cmp.Or(err, starts.Error()); err != nil {
		return begins, fmt.Errorf("list the topic's offsets: %w", err)
	}
	has, err := c.committed(ctx, group, topic)
	back := make(kadm.Offsets)
	for partition, offset := range has {
		wanted, isKnown := begins.Offsets[partition]
		if !isKnown { // a known one may lie before the start, which shows as a loss
			wanted = starts[topic][partition].Offset
		}
		if wanted < offset {
			back.AddOffset(topic, partition, wanted, -1)
		}
	}
	if err != nil || len(back) == 0 {
		return begins, err
	}
	if err := c.admin.CommitAllOffsets(ctx, group, back); err != nil {
		return begins, fmt.Errorf("commit its offsets: %w", err)
	}
	return begins, nil
}

// Newest is the highest timestamp of any partition, which Kafka tells since 3.0 (KIP-734); see horizon.Positioned.
func (c *connection) Newest(ctx context.Context, topic string) (time.Time, error) {
	all, err := c.admin.ListMaxTimestampOffsets(ctx, topic)
	if err = cmp.Or(err, all.Error()); err != nil {
		return time.Time{}, fmt.Errorf("list the topic's timestamps: %w", err)
	}
	var newest int64
	for _, one := range all[topic] {
		if one.Timestamp < 0 && one.Offset > 0 { // an older broker has answered with the end
			return time.Time{}, errors.ErrUnsupported
		}
		newest = max(newest, one.Timestamp)
	}
	return time.UnixMilli(newest), nil
}
