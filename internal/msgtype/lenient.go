//go:build ignore

package msgtype

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/spelling"
	"github.com/oncebox/oncebox/store"
)

// A stricter rule is for new consumers, and for programs that ask for it. This file says which rules a consumer has, and holds
// the lenient ones.

// Reading is a set of rules by which a consumer finds the type of a message, and reads its payload; see [Settings].Reading
// and docs/types.md.
type Reading string

const (
	// Strict makes a dead letter of what could be read in two ways, and keeps the messages of unknown types.
	Strict = Reading(contract.Strict)
	// Lenient are the rules of release a31056e4. A type is named only by the metadata of package cqrs, CloudEvents, webhooks
	// and AMQP. Any other message goes to the consumer's only handler. An unknown type is acked, unless its name resembles
	// a handler's. What encoding/json accepts is accepted.
	Lenient = Reading(contract.Lenient)
)

// ifLenient ends an error that the lenient rules don't have.
const ifLenient = "; for the rules of release a31056e4, Configure Reading: oncebox.Lenient"

// readingOf returns the rules under which a consumer began.
func (all contracts) readingOf(ctx context.Context, st roles, name string) (contract.Reading, error) {
	if errors.Is(all.unkept, store.ErrNoTables) { // the schema is still that of release a31056e4
		return contract.Lenient, nil
	}
	if own := all.of(name); all.unkept != nil || own.IsSigned() {
		return own.Reading, nil //nolint:nilerr // a store that hides its contracts tells nothing
	}
	last, hasRun := all.reports[name]
	observed, observes := all.observers[name]
	switch {
	case hasRun && last.Settings.Types != "":
		return contract.Lenient, nil
	case hasRun, observes && observed.Settings.Types == "": // it was on a router of the program's own
		return contract.Strict, nil
	case observes && all.comeFromLenient():
		return contract.Lenient, nil
	case observes: // release e0af4f26 signs nothing for an observer
		return contract.Guessing, nil
	case !all.comeFromLenient():
		return contract.Strict, nil
	}
	whole, err := st.Overview(ctx) // it may have waited for its first message
	if slices.ContainsFunc(whole.Consumers, func(one store.ConsumerState) bool { return one.Name == name }) {
		return contract.Lenient, nil
	}
	return contract.Strict, unlessUnprepared(err)
}

// comeFromLenient reports whether a consumer that has signed nothing may be one of release a31056e4: no later release has run
// on the store, or the first that has found such consumers.
func (all contracts) comeFromLenient() bool {
	began := make(map[contract.Reading]bool)
	for _, one := range all.byName {
		began[one.Reading] = began[one.Reading] || one.IsSigned()
	}
	return !began[contract.Guessing] && (began[contract.Lenient] || all.revisions[destination.RecordName] == 0)
}

// rules returns those that apply to a deployment of a consumer that began under some.
func (d deployment) rules(began contract.Reading) contract.Reading {
	return cmp.Or(contract.Reading(d.settings.Reading), began)
}

// follow makes the dispatcher apply a set of rules. It must not have had a message.
func (d *dispatcher) follow(rules contract.Reading) {
	d.rules = rules
	for _, r := range d.routes {
		r.kind = d.reader(r.kind)
	}
	if d.isLenient() && len(d.routes) == 1 {
		sole := *d.routes[0].kind
		sole.unnamed = true
		d.nameless = &route{handler: d.routes[0].handler, kind: &sole, dispatcher: d, had: d.routes[0].had}
	}
}

// decodeUnnamed returns a payload as release a31056e4 has read it, with done set, unless its key and version are there.
// Nothing says that the message is of this type, so an envelope or another spelling must not make it one.
func (k *kind) decodeUnnamed(sent []byte) (value reflect.Value, done bool, err error) {
	if k.generated {
		value, err = k.decodeProtobuf(sent)
		return value, true, err
	}
	value, fits := k.decodePlainly(sent)
	if !fits {
		if _, _, err = k.decodeJSON(sent); err == nil {
			err = fmt.Errorf("message names no type, and does not fit %v as it was sent: name its type, or Configure Reading: oncebox.Strict", k.of)
		}
		return value, true, err
	}
	if k.key != nil {
		_, err = k.key(value)
	}
	if k.version != nil && err == nil {
		_, err = k.version(value)
	}
	if err != nil {
		value, _ = k.decodePlainly(sent) // the program's functions may have changed it
	}
	return value, err != nil, nil
}

func (d *dispatcher) isLenient() bool { return d.rules == contract.Lenient }

// reader returns a type as this consumer reads it. Other consumers share k.
func (d *dispatcher) reader(k *kind) *kind {
	if k == nil || !d.isLenient() {
		return k
	}
	own := *k
	own.tolerate = func(doubt error) {
		d.tellLenience(context.Background(), "a payload is read as encoding/json reads it, although it is ambiguous", "type", k.name, "doubt", doubt.Error())
	}
	return &own
}

// tellLenience logs once what the strict rules would not let pass, unless the program has chosen its rules.
func (d *dispatcher) tellLenience(ctx context.Context, text string, facts ...any) {
	if d.settings.Reading == "" && d.isFirst(fmt.Sprint(text, facts)) {
		d.settings.Logger.WarnContext(ctx, text, slices.Concat([]any{"consumer", d.settings.Name}, facts,
			[]any{"next", "check that this is right; with Reading: oncebox.Strict it would not happen"})...)
	}
}

// chooseLeniently is choose under the lenient rules.
func (d *dispatcher) chooseLeniently(msg *message.Message, names []payload.Name) (*route, []payload.Name, error) {
	if len(names) == 0 {
		return d.chooseNameless(msg)
	}
	name := names[0].Spellings[0]
	if r := d.byName[name]; r != nil || d.ignores(names) || slices.Contains(d.settings.Ignore, allOthers) {
		return r, names, nil
	}
	if msg.Metadata[headers.Redrive] == "" && !d.inService[name] && !d.lastSeen().types[name].known {
		if r := d.resembles(name); r != nil {
			return nil, names, fmt.Errorf("type %s resembles %q: if it is that, Describe it with this name among its Aliases; if not, Configure it in Ignore", shown(names[0]), r.name)
		}
	}
	return nil, names, nil
}

// chooseNameless is for a message without a name in the lenient places.
func (d *dispatcher) chooseNameless(msg *message.Message) (*route, []payload.Name, error) {
	switch {
	case slices.Contains(d.settings.Ignore, ""):
		return nil, noName, nil
	case len(d.routes) > 1:
		return nil, nil, fmt.Errorf("%w; to read the headers and envelopes of other frameworks, Configure Reading: oncebox.Strict", errNoType)
	case d.settings.Reading == "" && d.settings.TypeOf == nil:
		d.doubtNameless(msg)
	}
	return d.nameless, nil, nil
}

// doubtNameless warns of a message that the strict rules would not give to the only handler.
func (d *dispatcher) doubtNameless(msg *message.Message) {
	names := d.namesOf(msg)
	switch r, _ := d.routeByNames(names); {
	case r != nil:
	case len(names) > 0:
		d.tellLenience(msg.Context(), "the only handler gets a message that may be of another type", "type", plainly(allShown(names)))
	case d.lastSeen().severalTypes != "":
		d.tellLenience(msg.Context(), "the only handler gets a message without a type, although its topic has several")
	}
}

// longestType bounds the work for a name that a producer has chosen.
const longestType = 1024

// resembles returns a route with a name that is in this one, or differs from it in one letter. Letter case and marks don't count.
func (d *dispatcher) resembles(name string) *route {
	const short = 8 // below that, one letter makes another word
	name = spelling.Letters(name[max(0, len(name)-longestType):])
	for _, r := range d.routes {
		for _, known := range r.names() {
			known = spelling.Letters(known)
			if known != "" && strings.Contains(name, known) || len(known) >= short && len(name) <= len(known)+1 && spelling.Distance(name, known) <= 1 {
				return r
			}
		}
	}
	return nil
}
