package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
)

// trait is something in which deployments differ.
type trait struct {
	name string
	// first is the percentage of first deployments that have it, and weight how often a later one gains or loses it.
	first, weight int
	// changes is empty if gaining or losing it is harmless.
	changes string
	// group has the traits of which a deployment has at most one.
	group string
}

// What a trait changes.
const ofKeys, ofOrder, ofVersions, ofName = "keys", "order", "versions", "name"

var traits = []trait{
	{name: frozen, first: 25, weight: 4, group: frozen},
	{name: "ignore-frozen", first: 25, weight: 1, group: frozen},
	{name: creditedV2, first: 20, weight: 3},
	{name: "ignore-shipped", first: 40, weight: 1},
	{name: "ignore-others", first: 5, weight: 1},
	{name: "aliases", first: 10, weight: 3},
	{name: "neighbour", first: 8, weight: 1}, // another consumer of the topic handles frozen
	{name: "stranger", first: 8, weight: 1},  // a consumer of another topic does

	{name: "hold", first: 55, weight: 2, group: "deferral"},
	{name: "no-defer", first: 8, weight: 1, group: "deferral"},
	{name: "lanes", first: 20, weight: 2},
	{name: "buffer", first: 12, weight: 1},
	{name: "batch", first: 20, weight: 2},

	{name: "more-same", first: 10, weight: 3},
	{name: "key-by-ref", first: 3, weight: 4, changes: ofKeys, group: "tags"},
	{name: "order-by-owner", first: 3, weight: 2, changes: ofOrder, group: "tags"},
	{name: "unordered", first: 5, weight: 1, changes: ofOrder, group: "tags"},
	{name: "tenant", first: 10, weight: 2, changes: ofKeys},
	{name: "version-by-time", first: 40, weight: 4, changes: ofVersions, group: "version"},
	{name: "named-entity", first: 5, weight: 2, changes: ofVersions, group: "version"},
	{name: "key-is-entity", first: 2, changes: ofVersions, group: "version"},
	{name: "renamed", weight: 1, changes: ofName},
}

func (t trait) toggled(w words) words {
	if w.Has(t.name) {
		return w.Without(t.name)
	}
	for _, other := range traits {
		if t.group != "" && other.group == t.group {
			w = w.Without(other.name)
		}
	}
	return w.With(t.name)
}

// deployment is one version of the program. Its words are traits, and "keys-may-change".
type deployment struct {
	name string
	words
}

const topic = "events"

func (d *deployment) consumer() string {
	if d.Has("renamed") {
		return "ledgers"
	}
	return "ledger"
}

func (d *deployment) differs(other *deployment, in ...string) bool {
	return slices.ContainsFunc(traits, func(t trait) bool { return words(in).Has(t.changes) && d.Has(t.name) != other.Has(t.name) })
}

func (d *deployment) ordersOtherwise(other *deployment) bool {
	return d.differs(other, ofOrder) || d.Has("tenant") != other.Has("tenant")
}

func (d *deployment) handles(kind string) bool {
	return kind == credited || kind == changed || d.Has(kind)
}

// gains reports whether d handles a type that other does not.
func (d *deployment) gains(other *deployment) bool {
	return d.Has(frozen) && !other.Has(frozen) || d.Has(creditedV2) && !other.Has(creditedV2)
}

// understands reports whether d has to run a message, and may not make a letter of it for its form.
func (d *deployment) understands(m *sent) bool {
	return d.handles(m.kind()) && (m.spelling() == "" || m.how.HasAny("pretty", "cloudevent", "capitals") || m.how.Has("aliases") && d.Has("aliases"))
}

// ignores reports whether the program has said that a message is to be skipped.
func (d *deployment) ignores(m *sent) bool {
	otherName := m.how.HasAny("spring", "nservicebus") || m.how.Has("aliases") && !d.Has("aliases")
	return d.Has("ignore-"+strings.ToLower(m.kind())) || d.Has("ignore-others") && (!d.handles(m.kind()) || otherName)
}

// holdsKeys reports whether a dead letter holds its ordering key, which an order tag implies.
func (d *deployment) holdsKeys() bool { return d.Has("hold") || !d.Has("unordered") }

// orderedBy says where the ordering key of a message comes from, or is "" if it has none.
func (d *deployment) orderedBy(m *sent) string {
	switch {
	case m.kind() == changed, !d.HasAny("order-by-owner", "unordered"):
		return "account"
	case d.Has("order-by-owner"):
		return "owner"
	case m.how.Has("keyed"):
		return "sender"
	}
	return ""
}

type service = oncebox.Service[pgx.Tx]

// program is a deployment as it is being put together.
type program struct {
	*deployment
	life    *life
	service *service
	// accepted are the names that refusals have printed.
	accepted []string
}

func (p program) build() {
	handleEntry[first](p, credited)
	handleEntry[second](p, frozen)
	handleEntry[third](p, creditedV2)
	switch {
	case p.Has("version-by-time"):
		handle[versionByTime](p, changed)
	case p.Has("named-entity"):
		handle[namedEntity](p, changed)
	case p.Has("key-is-entity"):
		handle[keyIsEntity](p, changed)
	default:
		handle[versionBySeq](p, changed)
	}
	p.service.Configure(p.configure, p.consumer())
}

func (p program) configure(c *oncebox.Settings) {
	c.MaxAttempts, c.NackDelay, c.Defer.PollEvery, c.Defer.Concurrency = 4, 20*time.Millisecond, 200*time.Millisecond, 2
	if p.life.bed.overSQS {
		c.Retention = 1000 * day // longer than any story
	}
	c.NoDefer, c.Accept = p.Has("no-defer"), p.accepted
	if p.Has("hold") {
		c.Defer.OnDead = consumer.HoldKey
	}
	if p.Has("lanes") {
		c.Concurrency = 2
	}
	if p.Has("batch") && !p.life.uses.Has("leases") {
		c.Batch = 10
	}
	for _, one := range [][2]string{{"ignore-frozen", frozen}, {"ignore-shipped", foreign}, {"ignore-others", "*"}} {
		if p.Has(one[0]) {
			c.Ignore = append(c.Ignore, one[1])
		}
	}
}

func handleEntry[N any](p program, kind string) {
	switch {
	case p.Has("key-by-ref"):
		handle[keyByRef[N]](p, kind)
	case p.Has("order-by-owner"):
		handle[orderByOwner[N]](p, kind)
	case p.Has("unordered"):
		handle[unordered[N]](p, kind)
	case p.Has("more-same"):
		handle[moreSame[N]](p, kind)
	default:
		handle[usual[N]](p, kind)
	}
}

// handle describes a type, and adds the handlers that the deployment has for it.
func handle[T any](p program, kind string) {
	described := oncebox.Type[T]{Name: kind}
	if p.Has("aliases") {
		described.Aliases = []string{aliasOf(kind)}
	}
	if p.Has("tenant") {
		described.Tenant = func(T) string { return "bank" }
	}
	oncebox.Describe(p.service, described)
	for name, reads := range map[string]string{"neighbour": topic, "stranger": "risks"} {
		if kind == frozen && p.Has(name) {
			oncebox.Handle(p.service, name, reads, func(context.Context, pgx.Tx, T) error { return nil })
			p.service.Configure(func(c *oncebox.Settings) { c.Accept = p.accepted }, name)
		}
	}
	switch {
	case !p.handles(kind):
	case p.life.uses.Has("leases"):
		oncebox.HandleLeased(p.service, p.consumer(), topic, consumer.SafeToRepeat(23*time.Hour),
			func(ctx context.Context, _ T) (struct{}, error) { return struct{}{}, p.call(ctx) },
			func(ctx context.Context, tx pgx.Tx, one T, _ struct{}) error { return p.book(ctx, tx, kind, one) })
	default:
		oncebox.Handle(p.service, p.consumer(), topic, func(ctx context.Context, tx pgx.Tx, one T) error {
			if err := p.fail(ctx); err != nil {
				return err
			}
			return p.book(ctx, tx, kind, one)
		})
	}
}
