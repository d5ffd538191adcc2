package consumer

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// A consumer that the program has wired has no start at which it could be compared with earlier deployments. So that happens before
// its first message of each topic.

// compareTimeout is how long that comparison may delay a message.
const compareTimeout = 2 * time.Second

// meeting is the comparison for one topic.
type meeting struct {
	turn   chan struct{} // has a value while a message compares
	passed atomic.Bool
}

// meet calls compare for the messages of a topic, one at a time, until that succeeds.
func (c *core) meet(ctx context.Context, topic string, compare func(context.Context) error) error {
	if c.observes() || c.roles.Contracts == nil || c.roles.ReportFinder == nil || c.roles.Clock == nil {
		return nil
	}
	found, known := c.meetings.Load(topic)
	if !known {
		found, _ = c.meetings.LoadOrStore(topic, &meeting{turn: make(chan struct{}, 1)})
	}
	m, _ := found.(*meeting)
	if m.passed.Load() {
		return nil
	}
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if m.passed.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	err := compare(ctx)
	m.passed.Store(err == nil)
	return err
}

// refuseChanges nacks a router's message, without counting an attempt, while the claims of the topic's earlier messages may not be found.
// outcome is then the handler's result. A consumer inside another is not compared, since the outer one may hold the only connection.
func (c *core) refuseChanges(msg *message.Message, told dispatch) (refused bool, outcome error) {
	if c.shared.InService() && !c.observes() {
		return false, nil
	}
	ctx := despiteEarlyAck(msg)
	topic := message.SubscribeTopicFromCtx(ctx)
	if topic == "" || ctx.Value(witnessKey{}) != nil {
		return false, nil
	}
	if c.observes() { // its reports name the topic, so that its successor is compared
		c.observed.add(topic)
		return false, nil
	}
	isRefused := false
	err := c.meet(ctx, topic, func(ctx context.Context) error {
		return c.compare(ctx, topic, func(past contract.Past, now contract.Way) error {
			err := past.Refusal(contract.Wired{
				Way: now, Type: told.name, Signs: c.shared.IsHooked(), Consent: contract.Consent{Consumer: c.config.Name, Names: c.config.Accept},
				IsBeside: func(other string) bool { return slices.Contains(c.config.Beside, other) || c.shared.HasMade(other) },
			})
			isRefused = err != nil
			return err
		})
	})
	if err == nil {
		return false, nil
	}
	if isRefused || servicestate.IsUnprepared(err) { // the router may have no logger
		c.shared.LogFault(ctx, slog.LevelError, "consumer is refused, and its messages wait", "topic", topic, "error", err)
	}
	class := dedup.ClassInfrastructure
	if ctx.Err() != nil {
		class = dedup.ClassCanceled
	}
	return true, c.shared.RefuseOrBury(ctx, &c.newIncoming(msg, dispatch{}).Message, class, err).Err()
}

// compare gives judge what the store knows of a topic. Unless that fails, it records how the topic is read now.
func (c *core) compare(ctx context.Context, topic string, judge func(past contract.Past, now contract.Way) error) error {
	rows, unkept := c.roles.Contracts.Contracts(ctx)
	reports, unreported := c.roles.ReportFinder.FindReports(ctx, "", store.ReportsDistinct)
	if err := cmp.Or(unreported, unkept); err != nil {
		return fmt.Errorf("compare with earlier deployments: %w", err)
	}
	past := servicestate.PastOf(c.config.Name, topic, rows, slices.DeleteFunc(reports, c.shared.HasSent))
	now := contract.Way{Key: contract.KeyText(ownKey(c.config.Key)), Leased: c.leased}
	if err := judge(past, now); err != nil || c.shared.IsHooked() {
		return err
	}
	at, err := c.roles.Clock.Now(ctx)
	if err == nil {
		_, _, err = servicestate.Record[contract.Loop](servicestate.NameLoop+c.config.Name).Change(ctx, c.roles, func(loop *contract.Loop) error {
			loop.Whole = loop.Whole || past.IsNew()
			loop.Start(topic, now, at)
			return nil
		})
	}
	return err
}
