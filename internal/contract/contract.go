// Package contract has the rules for a consumer that outlives its deployments, without I/O.
//
// Each deployment signs its [Terms] before its first message. The [Contract] then shows a new deployment what it would
// break, and an old one which messages it must leave to the new one.
//
// Invariant: stores hold the JSON of these types, and their texts. Neither changes.
package contract

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/payload"
)

// Contract holds the deployments of one consumer. The zero Contract has none.
type Contract struct {
	// Deployments are in the order of their first starts. Processes with equal terms are one deployment.
	Deployments []Deployment `json:"deployments"`
	// Renewed is the time of the last renewal, by the clock of a process.
	Renewed time.Time `json:"renewed,omitzero"`
}

// Deployment is a version of a consumer's program.
type Deployment struct {
	Terms
	// Started is highest for the deployment that has started a process last.
	Started int `json:"started"`
	// Silent is how long others have run without hearing of it.
	Silent time.Duration `json:"silent,omitempty"`
}

// Terms are what a consumer's claims, versions and waiting messages depend on.
type Terms struct {
	// Broker, Topic and Group say where it reads. Each is empty if it is not known.
	Broker string `json:"broker,omitempty"`
	Topic  string `json:"topic,omitempty"`
	Group  string `json:"group,omitempty"`
	Leased bool   `json:"leased,omitempty"`
	// Keys says how the key of each type is made, with its tenant, as reports do.
	Keys   map[string]string `json:"keys,omitempty"`
	Types  map[string]Type   `json:"types,omitempty"`
	Ignore []string          `json:"ignore,omitempty"`
	// Reported means that the terms were not signed, but read from a report. They have no Types.
	Reported bool `json:"reported,omitempty"`
}

// Type holds the terms of one type of message.
type Type struct {
	// Names are all that a message may call it.
	Names []string `json:"names"`
	// Key is how its key is made, if Keys does not say so: a group of package cqrs shows one type at a time.
	Key     string `json:"key,omitempty"`
	Same    Source `json:"same,omitzero"`
	Order   Source `json:"order,omitzero"`
	Version Source `json:"version,omitzero"`
	// Entity is the name under which tagged versions are kept.
	Entity string `json:"entity,omitempty"`
}

// Source says where a value comes from. It is zero if there is no such value.
type Source struct {
	// From names the fields, or the setting that has a function.
	From string `json:"from"`
	// Shape describes those fields. Private means that it takes a function of the program to read them.
	Shape   *payload.Shape `json:"shape,omitempty"`
	Private bool           `json:"private,omitempty"`
}

// Public returns the shape by which any program can read the value, or nil.
func (s Source) Public() *payload.Shape {
	if s.Private {
		return nil
	}
	return s.Shape
}

// Equal reports whether two sources are known to give the same value, as far as that can be seen without their functions.
func (s Source) Equal(other Source) bool { return s.From == other.From && alike(s.Shape, other.Shape) }

func alike[T any](a, b T) bool { return bytes.Equal(encoded(a), encoded(b)) }

func encoded(value any) []byte {
	text, _ := json.Marshal(value) // these types always encode
	return text
}

// Handled returns the types by each name that a message may have for them.
func (t Terms) Handled() map[string]string {
	handled := make(map[string]string)
	for name := range t.Keys {
		if name != "" && name != OfCQRS && name != ByMarshaler {
			handled[name] = name
		}
	}
	for name, typ := range t.Types {
		for _, alias := range typ.Names {
			handled[alias] = name
		}
	}
	return handled
}

// Find returns the index of the deployment with these terms, or -1.
func (c *Contract) Find(terms Terms) int {
	return slices.IndexFunc(c.Deployments, func(d Deployment) bool { return alike(d.Terms, terms) })
}

// latest returns the deployment that has started last among those that fit, or nil.
func (c *Contract) latest(fits func(Terms) bool) (found *Deployment) {
	for i, d := range c.Deployments {
		if fits(d.Terms) && (found == nil || d.Started > found.Started) {
			found = &c.Deployments[i]
		}
	}
	return found
}

// Last returns the deployment that has started last, or nil.
func (c *Contract) Last() *Deployment { return c.latest(func(Terms) bool { return true }) }

// IsLast reports whether these are the terms of the deployment that has started last, and that still runs.
func (c *Contract) IsLast(terms Terms) bool {
	last := c.Last()
	return last != nil && last.Runs() && alike(last.Terms, terms)
}

// Sign records the start of a process, and reports whether that has changed anything.
func (c *Contract) Sign(terms Terms) bool {
	if c.IsLast(terms) && c.Last().Silent == 0 {
		return false
	}
	started, i := 1, c.Find(terms)
	if last := c.Last(); last != nil {
		started += last.Started
	}
	if i < 0 {
		i, c.Deployments = len(c.Deployments), append(c.Deployments, Deployment{Terms: terms})
	}
	c.Deployments[i].Started, c.Deployments[i].Silent = started, 0
	return true
}

// Adopt adds a deployment that is known only from its report, unless one with its keys is there.
func (c *Contract) Adopt(terms Terms) {
	if terms.Reported = true; c.latest(terms.hasKeysOf) == nil {
		c.Sign(terms)
	}
}

const (
	// RenewEvery is how often a running process calls Renew.
	RenewEvery = time.Minute
	// endsAfter lets a deployment miss several renewals.
	endsAfter = 5 * RenewEvery
)

// Runs reports whether the deployment may still have a process.
func (d Deployment) Runs() bool { return d.Silent < endsAfter }

// Renew records that a deployment still runs, and reports whether that has changed anything. The others age by at most
// RenewEvery, so that neither an outage nor a clock that jumps can end one that runs.
func (c *Contract) Renew(terms Terms, now time.Time) (changed bool) {
	own := c.Find(terms)
	if own < 0 { // as after a restore
		return c.Sign(terms)
	}
	passed := min(max(now.Sub(c.Renewed), 0), RenewEvery)
	for i, d := range c.Deployments {
		switch {
		case i == own && d.Silent > 0:
			c.Deployments[i].Silent, changed = 0, true
		case i != own && d.Runs() && passed > 0:
			c.Deployments[i].Silent, c.Renewed, changed = d.Silent+passed, now, true
		}
	}
	return changed
}

// Encode returns the contract as it is stored. Beyond most bytes, it forgets the deployments that have started least
// recently, except for the last.
func (c *Contract) Encode(most int) []byte {
	for len(encoded(c)) > most && len(c.Deployments) > 1 {
		oldest := slices.MinFunc(c.Deployments, func(a, b Deployment) int { return a.Started - b.Started })
		c.Deployments = slices.DeleteFunc(c.Deployments, func(d Deployment) bool { return d.Started == oldest.Started })
	}
	return encoded(c)
}

// IsNews reports whether running deployments may have yet to learn of these terms before a message is handled under them: they have
// a type that one of those would ack, or a fingerprint that it would not know.
func (c *Contract) IsNews(terms Terms) bool {
	return slices.ContainsFunc(c.Deployments, func(d Deployment) bool {
		for name := range terms.Keys {
			if d.Keys[name] == "" || !d.Reported && !d.Types[name].Same.Equal(terms.Types[name].Same) {
				return d.Runs() && len(d.Keys) > 0
			}
		}
		return false
	})
}

// Inherited reports whether the consumer has run as a service that signed nothing, and so acked every unknown type, and
// whether its Ignore is still what it was when it first signed.
func (c *Contract) Inherited(terms Terms) bool {
	signed := slices.IndexFunc(c.Deployments, func(d Deployment) bool { return !d.Reported })
	return signed > 0 && len(c.Deployments[signed-1].Keys) > 0 && slices.Equal(c.Deployments[signed].Ignore, terms.Ignore)
}
