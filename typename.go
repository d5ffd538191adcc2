package oncebox

import (
	"errors"
	"fmt"
	"regexp"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/payload"
)

// nameMetadata is where [Publish] and Watermill's package cqrs put the name of a type.
const nameMetadata = "name"

var errNoType = errors.New(`message names no type, and its topic has several: send the type as the metadata "name", or Configure a TypeOf`)

// choose returns the route of a message. For a type that has no handler here, it returns the names that the message gives it.
func (d *dispatcher) choose(msg *message.Message) (r *route, names []payload.Name, err error) {
	if d.settings.TypeOf == nil {
		if r = d.byName[msg.Metadata[nameMetadata]]; r != nil {
			return r, nil, nil
		}
		names = d.namesOf(msg)
	} else if name := d.settings.TypeOf(msg); name != "" {
		names = []payload.Name{{Source: nameMetadata, Spellings: []string{name}}}
	}
	switch {
	case len(names) > 0:
		r, err = d.routeByNames(names)
		return r, names, err
	case slices.Contains(d.settings.Ignore, ""):
		return nil, []payload.Name{{Source: nameMetadata, Spellings: []string{""}}}, nil
	case d.lastSeen().severalTypes:
		return nil, nil, errNoType
	}
	return d.routes[0], nil, nil
}

// namesOf returns the types that a message names in its headers, and unless one of those has a handler, in its envelope.
func (d *dispatcher) namesOf(msg *message.Message) []payload.Name {
	names := payload.NamesIn(msg.Metadata)
	if r, _ := d.routeByNames(names); r != nil {
		return names
	}
	inBody := payload.NamesInBody(msg.Payload)
	if len(inBody) > 0 && len(d.routes) == 1 && len(names) == 0 && !d.ignores(inBody) {
		if _, described, _ := d.routes[0].unwrap(msg.Payload); described { // its handler takes envelopes, whatever they hold
			return []payload.Name{{Spellings: []string{d.routes[0].name}}}
		}
	}
	return append(names, inBody...)
}

// routeByNames returns the route of the first name that has one. An unknown name before it may mean something else, as
// "name" does in a CloudEvent. A known one contradicts it.
func (d *dispatcher) routeByNames(names []payload.Name) (*route, error) {
	var other *payload.Name
	for i, name := range names {
		for _, spelling := range name.Spellings {
			r := d.byName[spelling]
			if r != nil && names[0].Overrules(name, names) {
				other = &names[0]
			}
			switch {
			case r == nil:
			case other == nil, other.Source == name.Source:
				return r, nil
			default:
				return nil, fmt.Errorf("message names the type %s in %s, and the type %q in %s: Configure a TypeOf that says which counts",
					shown(other.Spellings[0]), other.Source, r.name, name.Source)
			}
			if slices.Contains(d.settings.Ignore, spelling) || d.isForOthers(d.lastSeen().beside[spelling]) {
				other = &names[i]
				break
			}
		}
	}
	return nil, nil
}

// isForOthers reports whether a type that another consumer handles has no handler here. Otherwise only an alias is missing.
func (d *dispatcher) isForOthers(typ string) bool { return typ != "" && d.byName[typ] == nil }

// anyOf reports whether something holds for any spelling of the names.
func anyOf(names []payload.Name, holds func(spelling string) bool) bool {
	return slices.ContainsFunc(names, func(name payload.Name) bool { return slices.ContainsFunc(name.Spellings, holds) })
}

// ignores reports whether Ignore has one of the names.
func (d *dispatcher) ignores(names []payload.Name) bool {
	return anyOf(names, func(spelling string) bool { return slices.Contains(d.settings.Ignore, spelling) })
}

var plainType = regexp.MustCompile(`^[\w.:/+*$\\-]{1,255}$`)

// shown quotes the name of a type, unless it looks like something else.
func shown(name string) string {
	if plainType.MatchString(name) {
		return fmt.Sprintf("%q", name)
	}
	return fmt.Sprintf("(a name of %d bytes)", len(name))
}
