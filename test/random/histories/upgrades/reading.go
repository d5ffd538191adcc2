package upgrades

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/test/random/histories/upgrades/shop"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// A drawn program may ask for what its producers don't mean, as by ignoring a name that it has forgotten to state. This file
// says what it asks for, by the rules of docs/types.md and docs/producers.md.

// reading is what a consumer must do with a message that it does not keep, and the rule that says so.
type reading struct {
	kind shop.Kind // whose handler runs; zero if none does
	rule string
}

// The rules.
const (
	firstKnownName = "the first name that has a handler counts"
	nameless       = "a message without a type goes to the only handler"
	unstatedName   = "the only handler takes a whole envelope, if no name is stated for it"
	ignored        = "a type in Ignore is acked"
	forAnother     = "a type that another consumer handles is acked"
	unhandled      = "a type without a handler is kept"
)

// guesses has the first name that a consumer has guessed to be each kind, by database and kind. No other counts.
type guesses map[[2]any]string

func (g guesses) pins(m sent, kind shop.Kind, name string) bool {
	of := [2]any{m.database(), kind}
	g[of] = cmp.Or(g[of], name)
	return g[of] == name
}

// readingOf returns what one of a program's consumers must do with a message, after the earlier ones have left pinned.
func readingOf(consumer script.Step, program script.Story, m sent, pinned guesses) reading {
	own, handlers := handledBy(consumer), kindsOf(consumer)
	inHeaders, inBody := m.names(consumer)
	names := slices.Concat(inHeaders, inBody)
	isIn := func(known map[string]shop.Kind) int {
		return slices.IndexFunc(names, func(name string) bool { return known[name] != shop.Kind{} })
	}
	first := isIn(own)
	if isGuess := first > 0 && strings.HasSuffix(names[first-1], "."+names[first]); isGuess && (consumer.Has("aliases") || !pinned.pins(m, own[names[first]], names[first-1])) {
		names = slices.Delete(names, first, first+1)
		first = isIn(own)
	}
	switch {
	case first >= 0:
		return reading{own[names[first]], firstKnownName}
	case len(names) == 0 && consumer.Has("ignore-nameless"), isIn(ignoredBy(consumer)) >= 0:
		return reading{rule: ignored}
	case len(handlers) == 1 && len(names) == 0:
		return reading{handlers[0], nameless}
	case len(handlers) == 1 && len(inHeaders) == 0 && takesWhole(consumer, m) && pinned.pins(m, handlers[0], inBody[0]):
		return reading{handlers[0], unstatedName}
	case len(names) > 0 && consumer.Has("ignore-others"):
		return reading{rule: ignored}
	}
	for _, other := range program {
		theirs := handledBy(other)
		if at := isIn(theirs); at >= 0 && (own[theirs[names[at]].Name] == shop.Kind{} || other.Has("own-name")) { // else only an alias is missing
			return reading{rule: forAnother}
		}
	}
	return reading{rule: unhandled}
}

func kindsOf(consumer script.Step) []shop.Kind {
	switch {
	case consumer.Name == "accounts":
		return []shop.Kind{shop.Changes}
	case consumer.Has("refunds"):
		return []shop.Kind{shop.Orders, shop.Refunds}
	}
	return []shop.Kind{shop.Orders}
}

// isRenamed reports whether a consumer's Go type for orders has another name than they.
func isRenamed(consumer script.Step) bool {
	return consumer.Name == "shipping" || consumer.HasAny("whole-event", "ordered")
}

// handledBy has the names by which a consumer knows the kinds that it handles.
func handledBy(consumer script.Step) map[string]shop.Kind {
	known := map[string]shop.Kind{}
	for _, kind := range kindsOf(consumer) {
		if !consumer.Has("unnamed") {
			known[kind.Name] = kind
		}
		if kind != shop.Orders || !isRenamed(consumer) {
			known["shop."+kind.Name] = kind
		}
		if consumer.Has("aliases") {
			known[kind.Alias] = kind
		}
	}
	return known
}

func ignoredBy(consumer script.Step) map[string]shop.Kind {
	known := map[string]shop.Kind{}
	if consumer.Has("ignore-scans") {
		known[shop.Scans.Name], known[shop.Scans.Alias] = shop.Scans, shop.Scans
	}
	if consumer.Has("ignore-lookalikes") {
		known[shop.Lookalikes.Name] = shop.Lookalikes
	}
	return known
}

// takesWhole reports whether a consumer gets a message with its envelope, and has stated no name for its type.
func takesWhole(consumer script.Step, m sent) bool {
	isStated := isRenamed(consumer) && !consumer.Has("unnamed") || consumer.Has("aliases")
	isEnvelope := m.HasAny("cloudevent", "eventbridge") // others only have the members of one
	return !isStated && (!isEnvelope || consumer.HasAny("whole-event", "own-decode"))
}

// The headers that name a type, in the order in which they count. In the second list, a class is also known without its package.
var (
	plainHeaders = []string{"name", "ce_type", "Ce-Type", "amqp_type"}
	classHeaders = []string{"__TypeId__", "message-type", "messageType", "event-type", "event_type", "eventType", "type"}
)

// names returns what a message calls its type, in the places where a consumer looks.
func (m sent) names(consumer script.Step) (inHeaders, inBody []string) {
	headers, places := m.headers(), slices.Concat(plainHeaders, classHeaders)
	if consumer.Has("type-of") {
		places = []string{"kind", "name"}
	}
	for _, place := range places {
		if name := headers[place]; name != "" {
			if inHeaders = append(inHeaders, name); slices.Contains(classHeaders, place) {
				inHeaders = append(inHeaders, name[strings.LastIndex(name, ".")+1:])
			}
		}
	}
	if consumer.Has("type-of") || m.Has("broken") {
		return inHeaders, nil
	}
	if envelope := m.OneOf("", keysOf(envelopes)...); envelope == "cloudevent" || envelope == "eventbridge" {
		inBody = append(inBody, m.typeName())
	}
	if m.HasAny("own-type", "own-detail") {
		inBody = append(inBody, "the value of its own member")
	}
	return inHeaders, inBody
}

// content returns the order and the amount that a handler finds in a message. A scan has only those that an oddity adds.
func (m sent) content() (id, cents string) {
	if m.kind() != shop.Scans {
		return m.Name, m.cents()
	}
	var found struct{ Cents int }
	_ = json.Unmarshal([]byte(strings.TrimPrefix(m.document(), "\ufeff")), &found) // or zero
	if id = m.Name; m.Has("both-spellings") && !m.Has("repeated-key") {
		id = "legacy-7"
	}
	return id, strconv.Itoa(found.Cents)
}
