package msgtype

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/text/spelling"
)

// A stricter rule is for new consumers, and for programs that ask for it. This file has the lenient rules, which are those of
// release a31056e4. Package deployment finds out which rules a consumer has.

// ifLenient ends an error that the lenient rules don't have. Package triage knows its text.
const ifLenient = "; Reading: oncebox.Lenient lets it pass"

// Follow makes the dispatcher apply a set of rules. It must not have had a message.
func (d *Dispatcher) Follow(rules contract.Reading) {
	d.rules = rules
	for _, r := range d.routes {
		r.Type = d.reader(r.Type)
	}
	if d.isLenient() && len(d.routes) == 1 {
		sole := *d.routes[0].Type
		sole.unnamed = true
		d.nameless = &route{handler: d.routes[0].handler, Type: &sole, dispatcher: d, had: d.routes[0].had}
	}
}

// decodeUnnamed returns a payload as release a31056e4 has read it, with done set, unless its key and version are there.
// Nothing says that the message is of this type, so an envelope or another spelling must not make it one.
func (k *Type) decodeUnnamed(sent []byte) (value reflect.Value, done bool, err error) {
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

func (d *Dispatcher) isLenient() bool { return d.rules == contract.Lenient }

// reader returns a type as this consumer reads it. Other consumers share k.
func (d *Dispatcher) reader(k *Type) *Type {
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
func (d *Dispatcher) tellLenience(ctx context.Context, text string, facts ...any) {
	if d.settings.Reading == "" && d.said.isFirst(fmt.Sprint(text, facts)) {
		d.settings.Logger.WarnContext(ctx, text, slices.Concat([]any{"consumer", d.settings.Name}, facts,
			[]any{"next", "check that this is right; with Reading: oncebox.Strict it would not happen"})...)
	}
}

// chooseLeniently is choose under the lenient rules.
func (d *Dispatcher) chooseLeniently(msg *message.Message, names []payload.Name) (*route, []payload.Name, error) {
	if len(names) == 0 {
		return d.chooseNameless(msg)
	}
	name := names[0].Spellings[0]
	if r := d.byName[name]; r != nil || d.ignores(names) { // allOthers meant nothing in that release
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
func (d *Dispatcher) chooseNameless(msg *message.Message) (*route, []payload.Name, error) {
	switch {
	case slices.Contains(d.settings.Ignore, ""):
		return nil, noName, nil
	case len(d.routes) > 1:
		return nil, nil, fmt.Errorf("%w; to read the headers and envelopes of other frameworks, Configure Reading: oncebox.Strict", errNoType)
	case d.settings.TypeOf == nil && d.isForeignEnvelope(msg):
		return nil, nil, fmt.Errorf("its envelope has the type %s: if that is %q, Describe it with this among its Aliases; if not, Configure it in Ignore, "+
			"with Reading: oncebox.Strict", allShown(payload.NamesInBody(msg.Payload)), d.nameless.name)
	case d.settings.Reading == "" && d.settings.TypeOf == nil:
		d.doubtNameless(msg)
	}
	return d.nameless, nil, nil
}

// isForeignEnvelope reports whether the only handler would take the envelope of another type for its own.
func (d *Dispatcher) isForeignEnvelope(msg *message.Message) bool {
	names := payload.NamesInBody(msg.Payload)
	if len(names) == 0 || anyOf(append(payload.NamesIn(msg.Metadata), names...), func(name string) bool { return d.byName[name] != nil }) {
		return false
	}
	envelope, described, _ := d.routes[0].unwrap(msg.Payload)
	return described && d.routes[0].isMistakenFor(envelope, names)
}

// doubtNameless warns of a message that the strict rules would not give to the only handler.
func (d *Dispatcher) doubtNameless(msg *message.Message) {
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
func (d *Dispatcher) resembles(name string) *route {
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
