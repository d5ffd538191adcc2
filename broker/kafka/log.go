package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/horizon"
)

var _ horizon.Log = (*connection)(nil)

// Backlog leaves segment.ms out, since a segment may also end by its size; see [horizon.Pausable].
func (c *connection) Backlog(ctx context.Context, topic string) horizon.Backlog {
	return backlogOf(c.settingsOf(ctx, topic))
}

func backlogOf(settings map[string]string, err error) (found horizon.Backlog) {
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return horizon.Backlog{Keeps: defaultHorizon / 2}
	}
	delete(settings, "segment.ms")
	switch keeps, err := horizon.OfKafka(settings); {
	case err != nil:
		return horizon.Backlog{Limit: "the topic's retention"}
	case keeps != broker.Forever:
		found.Keeps = keeps
	}
	if isCompacted(settings) {
		found.Limit = "the topic's compaction"
	} else if cmp.Or(settings["retention.bytes"], "-1") != "-1" {
		found.Limit = "the topic's retention.bytes"
	}
	return found
}

func isCompacted(settings map[string]string) bool {
	return strings.Contains(settings["cleanup.policy"], "compact")
}

// The client does not wait for each election, such as those for the topic of offsets, which a cluster makes for its first group.
const (
	longestElection = 30 * time.Second
	askEvery        = 250 * time.Millisecond
)

// despiteElections asks again while a group has no coordinator, or a partition no leader.
func despiteElections(ctx context.Context, ask func() error) error {
	for began := time.Now(); ; {
		if err := ask(); !kerr.IsRetriable(err) || time.Since(began) > longestElection || !deadline.Sleep(ctx, askEvery) {
			return err
		}
	}
}

// idOf returns "" for a topic that is missing.
func (c *connection) idOf(ctx context.Context, topic string) (string, error) {
	about, err := c.describe(ctx, topic)
	if about.Topic == "" {
		return "", err
	}
	return about.ID.String(), nil
}

// committed returns the offsets of a group, in the partitions where it has one.
func (c *connection) committed(ctx context.Context, group, topic string) (map[int32]int64, error) {
	all, err := c.admin.FetchOffsets(ctx, group)
	if err = cmp.Or(err, all.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the group's offsets: %w", err)
	}
	has := make(map[int32]int64)
	for partition, one := range all[topic] {
		if one.At >= 0 {
			has[partition] = one.At
		}
	}
	return has, nil
}

// Position is never beyond an open transaction, whose records are still to come; see [horizon.Log].
func (c *connection) Position(ctx context.Context, group, topic string, from time.Time) (at horizon.Position, err error) {
	err = despiteElections(ctx, func() error { at, err = c.findPosition(ctx, group, topic, from); return err })
	return at, err
}

func (c *connection) findPosition(ctx context.Context, group, topic string, from time.Time) (at horizon.Position, err error) {
	id, err := c.idOf(ctx, topic)
	if id == "" {
		return at, err
	}
	if has, err := c.committed(ctx, group, topic); err != nil || len(has) > 0 {
		return at, cmp.Or(err, horizon.ErrHasPosition)
	}
	ends, err := c.admin.ListCommittedOffsets(ctx, topic)
	firsts := ends
	if err == nil && !from.IsZero() {
		firsts, err = c.admin.ListOffsetsAfterMilli(ctx, max(from.UnixMilli(), 0), topic)
	}
	if err = cmp.Or(err, ends.Error(), firsts.Error()); err != nil {
		return at, fmt.Errorf("list the topic's offsets: %w", err)
	}
	at = horizon.Position{Within: id, Offsets: make(map[int32]int64)}
	for partition, end := range ends[topic] {
		if offset := min(end.Offset, firsts[topic][partition].Offset); offset > 0 {
			at.Offsets[partition] = offset
		}
	}
	return at, nil
}

// Lost looks at the first offsets, and at the policy; see [horizon.Log].
func (c *connection) Lost(ctx context.Context, topic string, had time.Time) (string, error) {
	if id, err := c.idOf(ctx, topic); err != nil || id == "" && had.IsZero() {
		return "", err
	} else if id == "" {
		return horizon.Remade, nil
	}
	firsts, err := c.admin.ListStartOffsets(ctx, topic)
	settings, unread := c.settingsOf(ctx, topic)
	if err = cmp.Or(err, firsts.Error(), unread); err != nil {
		return "", fmt.Errorf("look for the topic's beginning: %w", err)
	}
	for _, first := range firsts.Offsets().Sorted() {
		if first.At > 0 {
			return fmt.Sprintf("partition %d begins at offset %d", first.Partition, first.At), nil
		}
	}
	if isCompacted(settings) {
		return "it is compacted", nil
	}
	if had.IsZero() {
		return "", nil
	}
	stamped, err := c.admin.ListOffsetsAfterMilli(ctx, 0, topic)
	if err = cmp.Or(err, stamped.Error()); err != nil {
		return "", fmt.Errorf("look for the topic's first record: %w", err)
	}
	for _, first := range stamped[topic] {
		isEmpty := first.Offset <= 0 && first.Timestamp < 0 // without a timestamp, the offset is the partition's end
		if !isEmpty && first.Timestamp <= had.UnixMilli() {
			return "", nil
		}
	}
	return horizon.Remade, nil
}

// place commits a position in the partitions where the group has no offset: it is new, or its offsets have expired.
func (c *connection) place(ctx context.Context, to broker.Subscription, at horizon.Position) (refused error) {
	if len(at.Offsets) == 0 {
		return nil
	}
	if id, err := c.idOf(ctx, to.Topic); id != at.Within {
		return err
	}
	for range 2 { // a group with members takes no commit from outside, and its first member has done this
		has, err := c.committed(ctx, to.Group, to.Topic)
		missing := make(kadm.Offsets)
		for partition, offset := range at.Offsets {
			if _, ok := has[partition]; !ok {
				missing.AddOffset(to.Topic, partition, offset, -1)
			}
		}
		if err != nil || len(missing) == 0 {
			return err
		}
		if refused = c.admin.CommitAllOffsets(ctx, to.Group, missing); refused == nil {
			return nil
		}
	}
	if errors.Is(refused, kerr.UnknownMemberID) {
		return errors.New("its group has other members, so Kafka does not let it choose where to begin: Configure a Group of its own")
	}
	return fmt.Errorf("commit where the group begins: %w", refused)
}
