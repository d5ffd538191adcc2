package oncebox

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/spelling"
)

// A message that is acked without a handler is gone for its consumer. So that happens only if nothing suggests that the
// consumer is meant.

// typeMetadata is where producers put the name of a type: Watermill's package cqrs, the bindings of CloudEvents, a
// webhook endpoint, and AMQP.
var typeMetadata = []string{nameMetadata, "ce_type", "ce-type", "cloudEvents:type", "cloudEvents_type", webhook.HeaderType, "amqp_type"}

const nameMetadata = "name"

func (d *dispatcher) typeOf(msg *message.Message) string {
	if d.settings.TypeOf != nil {
		return d.settings.TypeOf(msg)
	}
	for _, name := range typeMetadata {
		if found := msg.Metadata[name]; found != "" {
			return found
		}
	}
	return ""
}

// choose returns the route of a message. It returns neither a route nor an error for a type that it does not know.
func (d *dispatcher) choose(msg *message.Message, name string) (*route, error) {
	switch r := d.byName[name]; {
	case r != nil:
		return r, nil
	case slices.Contains(d.settings.Ignore, name):
		return nil, nil
	case name == "" && len(d.routes) == 1:
		return d.routes[0], nil
	case name == "":
		return nil, errors.New(`message names no type, and the consumer has several: send the type as the metadata "name", or Configure a TypeOf`)
	case msg.Metadata[headers.Redrive] != "":
		return nil, fmt.Errorf("type %s has no handler, although its message was redriven: add one, or drop the letter", shown(name))
	case d.others[name]:
		return nil, nil
	}
	for _, r := range d.routes {
		if slices.ContainsFunc(r.names(), func(known string) bool { return resembles(name, known) }) {
			return nil, fmt.Errorf("type %s resembles %q: if it is that, Describe it with this name among its Aliases; if not, Configure it in Ignore", shown(name), r.name)
		}
	}
	return nil, nil
}

// longestType bounds the work for a name that a producer has chosen.
const longestType = 1024

// resembles reports whether a name contains a known one, or differs from it in one letter. Case and punctuation don't
// count.
func resembles(name, known string) bool {
	name, known = letters(name[max(0, len(name)-longestType):]), letters(known)
	const short = 8 // below that, one letter makes another word
	return known != "" && strings.Contains(name, known) || len(known) >= short && len(name) <= len(known)+1 && spelling.Distance(name, known) <= 1
}

func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

var plainType = regexp.MustCompile(`^[\w.:/+*-]{1,100}$`)

// shown quotes the name of a type, unless it looks like something else.
func shown(name string) string {
	if plainType.MatchString(name) {
		return fmt.Sprintf("%q", name)
	}
	return fmt.Sprintf("(a name of %d bytes)", len(name))
}

// mostLogged is how many types without a handler each consumer logs.
const mostLogged = 20

func (d *dispatcher) wants(msg *message.Message) bool {
	name := d.typeOf(msg)
	if r, err := d.choose(msg, name); r != nil || err != nil {
		return true
	}
	if slices.Contains(d.settings.Ignore, name) {
		return false
	}
	if running := d.scope.of.running.Load(); running != nil && running.peers.mayHandle(msg.Context(), &d.settings, name) {
		return true
	}
	if !d.others[name] {
		d.logIgnored(msg.Context(), strings.Trim(shown(name), `"`))
	}
	return false
}

func (d *dispatcher) logIgnored(ctx context.Context, name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.logged[name] && len(d.logged) < mostLogged {
		d.logged[name] = true
		d.settings.Logger.WarnContext(ctx, "messages of a type without a handler are acked", "consumer", d.settings.Name, "type", name,
			"handled", slices.Sorted(maps.Keys(d.byName)), "next", "if that is right, Configure the type in Ignore; if not, add a handler, or Describe a type with this among its Aliases")
	}
}
