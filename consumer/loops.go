package consumer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// loops is what a consumer knows of the loops that call Deliver.
type loops struct {
	// doubt counts down the first messages of the process. No client tells which were running when the last one died.
	doubt atomic.Int32
	// acked means that a message has got through.
	acked atomic.Bool
	// warned holds the changes that were logged.
	warned sync.Map

	mu sync.Mutex
	// topics has a function for each that compares it with earlier deployments, once.
	topics map[string]func()
}

const (
	// leastDoubt covers a loop for each of many partitions.
	leastDoubt = 64
	// compareTimeout is how long that comparison may delay a message.
	compareTimeout = 2 * time.Second
)

// meet notes the topic of a message, and returns when its changes have been warned of. A comparison that fails is repeated only while no
// message gets through either.
func (c *core) meet(ctx context.Context, topic string) {
	l, listed := &c.loops, topic
	l.mu.Lock()
	if _, has := l.topics[topic]; !has && len(l.topics) >= contract.MostTopics {
		listed = contract.AnyTopic
	}
	if l.topics[listed] == nil {
		l.topics[listed] = sync.OnceFunc(func() {
			if err := c.warnOfChanges(ctx, topic); err != nil && !l.acked.Load() {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.topics[listed] = nil
			}
		})
	}
	compare := l.topics[listed]
	l.mu.Unlock()
	compare()
}

// warnOfChanges logs why the claims of a topic's earlier messages may not be found, and records how the topic is read now.
func (c *core) warnOfChanges(ctx context.Context, topic string) error {
	if c.observes() || c.roles.Contracts == nil || c.roles.ReportFinder == nil || c.roles.Clock == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	name, now := c.config.Name, contract.Way{Key: contract.KeyText(ownKey(c.config.Key)), Leased: c.leased}
	rows, unkept := c.roles.Contracts.Contracts(ctx)
	reports, unreported := c.roles.ReportFinder.FindReports(ctx, "", store.ReportsDistinct)
	if err := errors.Join(servicestate.UnlessUnprepared(unkept), servicestate.UnlessUnprepared(unreported)); err != nil {
		return err
	}
	was, read := earlier(rows, slices.DeleteFunc(reports, c.shared.HasSent), name, topic)
	warn := func(change, next string) {
		if _, again := c.loops.warned.LoadOrStore(change, true); !again {
			c.config.Logger.WarnContext(ctx, "consumer differs from an earlier deployment", "consumer", name, "topic", topic, "change", change,
				"risk", "earlier messages take effect again if they return, since their claims are not found", "next", next)
		}
	}
	const undo = "undo the change, unless no earlier message can be redelivered, replayed or sent again"
	if was != nil && was.Leased != now.Leased {
		warn("it changes between transactional (New) and leased (NewLeased), whose claims are separate", undo)
	}
	if was != nil && was.KeyChange(now.Key) != "" {
		warn(was.KeyChange(now.Key), undo+", or the keys are the same")
	}
	isNew := !slices.Contains(read[name], topic) && !slices.Contains(read[name], contract.AnyTopic)
	for _, other := range slices.Sorted(maps.Keys(read)) {
		if isNew && contract.Covers(read[other], topic) {
			warn("it is new on a topic that consumer "+other+" has read", "if "+other+" was renamed, stop and give it its name back; if both are meant to run, ignore this")
		}
	}
	at, err := c.roles.Clock.Now(ctx)
	if err == nil && unkept == nil {
		_, _, err = servicestate.Record[contract.Loop](servicestate.NameLoop+name).Change(ctx, c.roles, func(l *contract.Loop) error {
			l.Start(topic, now, at)
			return nil
		})
	}
	return servicestate.UnlessUnprepared(err)
}

// earlier returns how a consumer has last read a topic, or nil, and the topics of all consumers that enforce. Reports stand in for what
// was not recorded. They don't show keys.
func earlier(rows []store.Contract, reports []store.Reported, name, topic string) (was *contract.Way, read map[string][]string) {
	read = make(map[string][]string)
	for _, row := range rows {
		if of, is := strings.CutPrefix(row.Consumer, servicestate.NameLoop); is {
			loop, _, _ := servicestate.Record[contract.Loop](row.Consumer).Find(rows) // a damaged record shows nothing
			read[of] = slices.Collect(maps.Keys(loop.Topics))
		}
	}
	loop, _, _ := servicestate.Record[contract.Loop](servicestate.NameLoop + name).Find(rows)
	signed, _, _ := servicestate.Record[contract.Contract](name).Find(rows)
	if way, _ := signed.LastWay(loop, topic); way.Key != "" {
		was = &way
	}
	for _, one := range reports { // the newest comes first
		if of := one.Consumer.Name; !one.Consumer.Shadow && one.Settings.Topics != "" {
			if read[of] = append(read[of], strings.Split(one.Settings.Topics, "\n")...); of == name && was == nil {
				was = &contract.Way{Leased: one.Settings.Path == "leased"}
			}
		}
	}
	return was, read
}

// topics returns those of all messages so far, one on each line.
func (c *core) topics() string {
	all := strings.FieldsFunc(c.places.Topics(), func(r rune) bool { return r == '\n' })
	c.loops.mu.Lock()
	defer c.loops.mu.Unlock()
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(all, maps.Keys(c.loops.topics))))), "\n")
}
