// Package census joins what a store knows of each consumer: its contract, reports, messages and groups. Start with [Take].
package census

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// QuietAfter is longer than a running process waits between two renewals of its contract, or two looks at its deferred messages.
const QuietAfter = 5 * time.Minute

// Census is what a store knows of its consumers, at one time.
type Census struct {
	Now       time.Time
	Consumers map[string]*Consumer
	Groups    []*Group
	Hidden    []store.HiddenStream
	// Others says what a name is that belongs to no consumer: "job" or "saga".
	Others map[string]string
	// Contracts is nil if the store keeps none.
	Contracts store.Contracts
}

// Consumer is a name with a contract, a report, or messages in the store.
type Consumer struct {
	Name     string
	Contract contract.Contract
	Revision int64
	// PausedAt is zero unless it is paused.
	PausedAt time.Time
	// Standing is where it stands in its topic, if a service has asked the broker.
	Standing servicestate.Standing
	// Report is its last, if it has any, and tended the last sign of a retrier.
	Report store.Reported
	tended time.Time
	topics []string
	// held counts the deferred messages that hold a lane, and Unknown its records that have no known outcome yet.
	Letters, Deferred, held, Unknown int64
	Groups                           []*Group
}

// Group is a group of a stream, with the consumers that have or had it.
type Group struct {
	store.StreamGroup
	Owners []*Consumer
}

// Take reads the census of a store, which needs the role Watched. A damaged contract is an error.
func Take(ctx context.Context, st *roles.Store) (*Census, error) {
	c := &Census{Consumers: make(map[string]*Consumer), Others: make(map[string]string)}
	for _, read := range []func(context.Context, *roles.Store) error{c.readContracts, c.readPauses, c.readStandings, c.readReports, c.readDeferred, c.readOverview, c.readGroups} {
		if err := read(ctx, st); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *Census) of(name string) *Consumer {
	if c.Consumers[name] == nil {
		c.Consumers[name] = &Consumer{Name: name}
	}
	return c.Consumers[name]
}

// Sorted returns the consumers by name.
func (c *Census) Sorted() (all []*Consumer) {
	for _, name := range slices.Sorted(maps.Keys(c.Consumers)) {
		all = append(all, c.Consumers[name])
	}
	return all
}

func (c *Census) readContracts(ctx context.Context, st *roles.Store) error {
	stored, err := servicestate.ConsumerContracts(ctx, st.Contracts)
	c.Contracts = st.Contracts
	for _, one := range stored {
		own := c.of(one.Consumer)
		if err := json.Unmarshal(one.Terms, &own.Contract); err != nil {
			return fmt.Errorf("consumer %q: its stored contract is damaged: %w", one.Consumer, err)
		}
		own.Revision = one.Revision
	}
	return err
}

func (c *Census) readPauses(ctx context.Context, st *roles.Store) error {
	state, err := servicestate.LoadLifecycle(ctx, st)
	for name, since := range state.Paused {
		c.of(name).PausedAt = since
	}
	return err
}

func (c *Census) readStandings(ctx context.Context, st *roles.Store) error {
	facts, err := servicestate.LoadStandings(ctx, st)
	for name, fact := range facts {
		c.of(name).Standing = fact
	}
	return err
}

func (c *Census) readReports(ctx context.Context, st *roles.Store) error {
	reports, err := triage.ReportsOf(ctx, st, "", store.ReportsCurrent)
	for _, one := range slices.Backward(reports) {
		if one.Settings.Job != nil || one.Settings.Front == "schedule" {
			c.Others[one.Consumer.Name] = "job"
			continue
		}
		own := c.of(one.Consumer.Name)
		own.Report, own.topics = one, append(own.topics, linesOf(one.Settings.Topics)...)
	}
	return err
}

func linesOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// TermsOf returns the terms that a report shows.
func TermsOf(report store.Settings) contract.Terms {
	return contract.Reported(report.Path, report.Topics, report.Types)
}

func (c *Census) readDeferred(ctx context.Context, st *roles.Store) error {
	deferrals, err := triage.DeferralsOf(ctx, st)
	for _, one := range deferrals {
		own := c.of(one.Consumer)
		own.Deferred, own.held = one.Messages, one.Held
	}
	if err != nil || st.ConsumerRetiring == nil {
		return err
	}
	retriers, err := st.ConsumerRetiring.Retriers(ctx)
	for _, one := range retriers {
		own := c.of(one.Consumer)
		own.tended, own.topics = later(own.tended, one.At), append(own.topics, one.Topic)
	}
	return err
}

// readOverview comes after the signs of life, so that none is later than its clock.
func (c *Census) readOverview(ctx context.Context, st *roles.Store) error {
	whole, err := st.Watched.Overview(ctx)
	c.Now = whole.Now
	for _, one := range whole.Consumers {
		if one.Sagas+one.Parked > 0 {
			c.Others[one.Name] = "saga"
		}
		if c.Consumers[one.Name] != nil || one.Letters > 0 && c.Others[one.Name] == "" {
			own := c.of(one.Name)
			own.Letters += one.Letters
			if !one.Shadow {
				own.Unknown += max(one.Processing, one.Stuck) + one.Unresolved
			}
		}
	}
	maps.DeleteFunc(c.Consumers, func(name string, own *Consumer) bool { // sagas and jobs may have a contract, without a deployment
		isBare := own.Contract.Last() == nil && own.Contract.Retired.IsZero() && own.Seen().IsZero()
		return isBare && (c.Others[name] != "" || own.Letters+own.Deferred == 0) && own.Standing.At.IsZero() && !own.Standing.Loss.Exists()
	})
	for _, own := range c.Consumers {
		own.Standing.Hears(own.Seen())
		if own.Deferred < store.MaxCount {
			own.Deferred -= min(own.held, own.Letters) // these are copies of its dead letters
		}
	}
	return err
}

func (c *Census) readGroups(ctx context.Context, st *roles.Store) (err error) {
	if st.Grouping == nil {
		return nil
	}
	var groups []store.StreamGroup
	groups, c.Hidden, err = st.Grouping.StreamGroups(ctx)
	for _, one := range groups {
		g := &Group{StreamGroup: one}
		g.Owners = slices.DeleteFunc(c.Sorted(), func(own *Consumer) bool { return !slices.ContainsFunc(own.Contract.Deployments, g.isOf) })
		if namesake := c.Consumers[g.Name]; len(g.Owners) == 0 && namesake != nil { // that is the default
			g.Owners = []*Consumer{namesake}
		}
		for _, own := range g.Owners {
			own.Groups = append(own.Groups, g)
		}
		c.Groups = append(c.Groups, g)
	}
	return err
}

// sqlBroker is the name of Postgres as a broker in contracts.
const sqlBroker = "sqlqueue"

func (g *Group) isOf(d contract.Deployment) bool {
	return d.Group == g.Name && d.Topic == g.Topic && (d.Broker == sqlBroker || d.Broker == "")
}

// Runs reports whether a process is known or likely to read as this group.
func (g *Group) Runs(now time.Time) bool {
	return g.Reading || slices.ContainsFunc(g.Owners, func(own *Consumer) bool {
		return own.hasSigns(now) && own.Uses(g, now)
	})
}

// Uses reports whether a group is the consumer's present one, or that of a deployment that may still run. Without a
// Contract that can't be told, so each counts.
func (c *Consumer) Uses(g *Group, now time.Time) bool {
	last := c.Contract.Last()
	return last == nil || last.Reported || g.isOf(*last) ||
		slices.ContainsFunc(c.Contract.Deployments, func(d contract.Deployment) bool { return g.isOf(d) && !d.Stopped && d.MayRun(now) })
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// Seen returns its last sign of life, or zero.
func (c *Consumer) Seen() time.Time {
	return later(later(c.Report.At, c.tended), c.Contract.Seen())
}

// hasSigns reports whether a deployment is up, or there was a sign of life lately which was not the end of a process.
func (c *Consumer) hasSigns(now time.Time) bool {
	seen, all := c.Seen(), c.Contract.Deployments
	if slices.ContainsFunc(all, func(d contract.Deployment) bool { return d.IsUp(now) }) {
		return true
	}
	return now.Sub(seen) < QuietAfter && !slices.ContainsFunc(all, func(d contract.Deployment) bool { return d.Stopped && !d.Seen.Before(seen) })
}

// Runs reports whether a process is known or likely to have the consumer.
func (c *Consumer) Runs(now time.Time) bool {
	return c.hasSigns(now) || slices.ContainsFunc(c.Groups, func(g *Group) bool { return g.Reading && len(g.Owners) == 1 })
}

// IsRetired reports whether it was retired after its last sign of life.
func (c *Consumer) IsRetired() bool {
	if c.Revision == 0 {
		return c.Report.Settings.Retired
	}
	return !c.Contract.Retired.IsZero() && !c.Seen().After(c.Contract.Retired)
}

// AllTopics returns those that it reads or has read.
func (c *Consumer) AllTopics() []string {
	topics := slices.Clone(c.topics)
	for _, d := range c.Contract.Deployments {
		topics = append(topics, d.Topic)
	}
	return Distinct(topics)
}

// Distinct returns the texts that are not empty, sorted, and never nil.
func Distinct(texts []string) []string {
	texts = append([]string{}, texts...)
	slices.Sort(texts)
	return slices.DeleteFunc(slices.Compact(texts), func(text string) bool { return text == "" })
}

// HiddenText says what to do about a stream whose groups can't be read.
func HiddenText(stream store.HiddenStream) string {
	return fmt.Sprintf("the groups of %s can't be read; unless it is locked, have its owner run: %s", stream.Stream, stream.Grants)
}
