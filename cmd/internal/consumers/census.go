// Package consumers is `oncebox consumers`. census.go joins what a store knows of each consumer, list.go prints that,
// pause.go pauses and resumes one, and retire.go ends one.
package consumers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/lifecycle"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// quietAfter is longer than a running process waits between two renewals of its contract, or two looks at its deferred messages.
const quietAfter = 5 * time.Minute

// census is what a store knows of its consumers, at one time.
type census struct {
	now       time.Time
	consumers map[string]*consumer
	groups    []*group
	hidden    []store.HiddenStream
	// others says what a name is that belongs to no consumer: "job" or "saga".
	others map[string]string
	// contracts is nil if the store keeps none.
	contracts store.Contracts
}

// consumer is a name with a contract, a report, or messages in the store.
type consumer struct {
	name     string
	contract contract.Contract
	revision int64
	// pausedAt is zero unless it is paused.
	pausedAt time.Time
	// report is its last, if it has any, and tended the last sign of a retrier.
	report store.Reported
	tended time.Time
	topics []string
	// held counts the deferred messages that hold a lane, and unknown its records that have no known outcome yet.
	letters, deferred, held, unknown int64
	groups                           []*group
}

// group is a group of a stream, with the consumers that have or had it.
type group struct {
	store.StreamGroup
	owners []*consumer
}

func takeCensus(ctx context.Context, st store.Watched) (*census, error) {
	c := &census{consumers: make(map[string]*consumer), others: make(map[string]string)}
	for _, read := range []func(context.Context, store.Watched) error{c.readContracts, c.readPauses, c.readReports, c.readDeferred, c.readOverview, c.readGroups} {
		if err := read(ctx, st); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *census) of(name string) *consumer {
	if c.consumers[name] == nil {
		c.consumers[name] = &consumer{name: name}
	}
	return c.consumers[name]
}

func (c *census) sorted() (all []*consumer) {
	for _, name := range slices.Sorted(maps.Keys(c.consumers)) {
		all = append(all, c.consumers[name])
	}
	return all
}

func (c *census) readContracts(ctx context.Context, st store.Watched) error {
	keeper, has := st.(store.Contracts)
	if !has {
		return nil
	}
	stored, err := keeper.Contracts(ctx)
	if errors.Is(err, store.ErrNoTables) {
		return nil
	}
	c.contracts = keeper
	for _, one := range stored {
		if strings.HasPrefix(one.Consumer, " ") { // no consumer has such a name; records of the whole store do
			continue
		}
		own := c.of(one.Consumer)
		if err := json.Unmarshal(one.Terms, &own.contract); err != nil {
			return fmt.Errorf("consumer %q: its stored contract is damaged: %w", one.Consumer, err)
		}
		own.revision = one.Revision
	}
	return err
}

func (c *census) readPauses(ctx context.Context, st store.Watched) error {
	state, err := lifecycle.Load(ctx, roles.Of(st))
	for name, since := range state.Paused {
		c.of(name).pausedAt = since
	}
	return err
}

func (c *census) readReports(ctx context.Context, st store.Watched) error {
	reports, err := triage.ReportsOf(ctx, st, "", store.ReportsCurrent)
	for _, one := range slices.Backward(reports) {
		if one.Settings.Job != nil || one.Settings.Front == "schedule" {
			c.others[one.Consumer.Name] = "job"
			continue
		}
		own := c.of(one.Consumer.Name)
		own.report, own.topics = one, append(own.topics, linesOf(one.Settings.Topics)...)
	}
	return err
}

func linesOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

func termsOf(report store.Settings) contract.Terms {
	return contract.Reported(report.Path, report.Topics, report.Types)
}

func (c *census) readDeferred(ctx context.Context, st store.Watched) error {
	deferrals, err := triage.DeferralsOf(ctx, roles.Of(st))
	for _, one := range deferrals {
		own := c.of(one.Consumer)
		own.deferred, own.held = one.Messages, one.Held
	}
	role, has := st.(store.ConsumerRetiring)
	if err != nil || !has {
		return err
	}
	retriers, err := role.Retriers(ctx)
	for _, one := range retriers {
		own := c.of(one.Consumer)
		own.tended, own.topics = later(own.tended, one.At), append(own.topics, one.Topic)
	}
	return err
}

// readOverview comes after the signs of life, so that none is later than its clock.
func (c *census) readOverview(ctx context.Context, st store.Watched) error {
	whole, err := st.Overview(ctx)
	c.now = whole.Now
	for _, one := range whole.Consumers {
		if one.Sagas+one.Parked > 0 {
			c.others[one.Name] = "saga"
		}
		if c.consumers[one.Name] != nil || one.Letters > 0 && c.others[one.Name] == "" {
			own := c.of(one.Name)
			if own.letters += one.Letters; !one.Shadow {
				own.unknown += max(one.Processing, one.Stuck) + one.Unresolved
			}
		}
	}
	maps.DeleteFunc(c.consumers, func(name string, own *consumer) bool { // sagas and jobs may have a contract, without a deployment
		isBare := own.contract.Last() == nil && own.contract.Retired.IsZero() && own.seen().IsZero()
		return isBare && (c.others[name] != "" || own.letters+own.deferred == 0)
	})
	for _, own := range c.consumers {
		if own.deferred < store.MaxCount {
			own.deferred -= min(own.held, own.letters) // these are copies of its dead letters
		}
	}
	return err
}

func (c *census) readGroups(ctx context.Context, st store.Watched) (err error) {
	role, has := st.(store.Grouping)
	if !has {
		return nil
	}
	var groups []store.StreamGroup
	groups, c.hidden, err = role.StreamGroups(ctx)
	for _, one := range groups {
		g := &group{StreamGroup: one}
		g.owners = slices.DeleteFunc(c.sorted(), func(own *consumer) bool { return !slices.ContainsFunc(own.contract.Deployments, g.isOf) })
		if namesake := c.consumers[g.Name]; len(g.owners) == 0 && namesake != nil { // that is the default
			g.owners = []*consumer{namesake}
		}
		for _, own := range g.owners {
			own.groups = append(own.groups, g)
		}
		c.groups = append(c.groups, g)
	}
	return err
}

// sqlBroker is the name of Postgres as a broker in contracts.
const sqlBroker = "sqlqueue"

func (g *group) isOf(d contract.Deployment) bool {
	return d.Group == g.Name && d.Topic == g.Topic && (d.Broker == sqlBroker || d.Broker == "")
}

// runs reports whether a process is known or likely to read as this group.
func (g *group) runs(now time.Time) bool {
	return g.Reading || slices.ContainsFunc(g.owners, func(own *consumer) bool {
		return own.hasSigns(now) && own.uses(g, now)
	})
}

// uses reports whether a group is the consumer's present one, or that of a deployment that may still run. Without a
// contract that can't be told, so each counts.
func (c *consumer) uses(g *group, now time.Time) bool {
	last := c.contract.Last()
	return last == nil || last.Reported || g.isOf(*last) ||
		slices.ContainsFunc(c.contract.Deployments, func(d contract.Deployment) bool { return g.isOf(d) && !d.Stopped && d.MayRun(now) })
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// seen returns its last sign of life, or zero.
func (c *consumer) seen() time.Time {
	seen := later(c.report.At, c.tended)
	for _, d := range c.contract.Deployments {
		seen = later(seen, d.Seen)
	}
	return seen
}

// hasSigns reports whether a deployment is up, or there was a sign of life lately which was not the end of a process.
func (c *consumer) hasSigns(now time.Time) bool {
	seen, all := c.seen(), c.contract.Deployments
	if slices.ContainsFunc(all, func(d contract.Deployment) bool { return d.IsUp(now) }) {
		return true
	}
	return now.Sub(seen) < quietAfter && !slices.ContainsFunc(all, func(d contract.Deployment) bool { return d.Stopped && !d.Seen.Before(seen) })
}

func (c *consumer) runs(now time.Time) bool {
	return c.hasSigns(now) || slices.ContainsFunc(c.groups, func(g *group) bool { return g.Reading && len(g.owners) == 1 })
}

// isRetired reports whether it was retired after its last sign of life.
func (c *consumer) isRetired() bool {
	if c.revision == 0 {
		return c.report.Settings.Retired
	}
	return !c.contract.Retired.IsZero() && !c.seen().After(c.contract.Retired)
}

// allTopics returns those that it reads or has read.
func (c *consumer) allTopics() []string {
	topics := slices.Clone(c.topics)
	for _, d := range c.contract.Deployments {
		topics = append(topics, d.Topic)
	}
	return distinct(topics)
}

// distinct returns the texts that are not empty, sorted, and never nil.
func distinct(texts []string) []string {
	texts = append([]string{}, texts...)
	slices.Sort(texts)
	return slices.DeleteFunc(slices.Compact(texts), func(text string) bool { return text == "" })
}
