package files

import (
	"cmp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// door is the component that protects an action.
type door string

// The doors, by their constructors.
const (
	transactional door = "consumer.New"
	leased        door = "consumer.NewLeased"
	guard         door = "httpguard.New"
	ingest        door = "webhook.New"
	steps         door = "saga.New"
)

// Type returns the type of the constructor's result.
func (d door) Type() string {
	return map[door]string{transactional: "*consumer.Consumer", leased: "*consumer.Leased", guard: "*httpguard.Guard", ingest: "*webhook.Ingest"}[d]
}

// Config is the type of what the constructor is given.
func (d door) Config() string {
	return map[door]string{transactional: "consumer.Config", leased: "consumer.LeasedConfig", guard: "httpguard.Config", ingest: "webhook.Config"}[d]
}

// part is the template data of an action.
type part struct {
	design.Action
	Ident string
	Door  door
	// New reports whether the action is unprotected, and so starts in observe mode.
	New bool
	// Settings are those of its configuration, Fields the paths in its JSON that are compared.
	Settings []setting
	Fields   []design.Fact[string]
	// Compares is the variable with its fields; empty without any.
	Compares string
	// Messages says that a broker brings it, and not a call.
	Messages bool
	// Came is how a test makes what comes in.
	Came came
	// Flow holds a saga's steps. Maker names its constructor, and Doing the struct of step implementations.
	Flow         []step
	Maker, Doing string
	// Again is the recovery path that a retry follows after a crash.
	Again design.Path
	// Known is the constructor of a provider that a test can play; empty without one.
	Known string
}

// setting is a field of a configuration, with its reason.
type setting struct{ Name, Value, Why string }

// isEndpoint reports whether an action is a transactional endpoint. A request that calls a consumer's Do stores no answer.
func isEndpoint(action design.Action) bool {
	return action.Kind == design.Request && action.Guard.Is == design.Transaction && action.Answers.Known()
}

// Constructor returns the function that makes the part. A guard has two.
func (p part) Constructor() string {
	if isEndpoint(p.Action) {
		return "httpguard.NewTransactional"
	}
	return string(p.Door)
}

// doorOf chooses what fits an action: that which the program has, else by what the action does.
func doorOf(action design.Action) (door, bool) {
	switch how := action.Guard.Is; {
	case how == design.Own:
		return "", false
	case action.Kind == design.Saga, how == design.Steps:
		return steps, len(action.Steps) > 0
	case action.Kind == design.Webhook:
		return ingest, true
	case action.Kind == design.Request && how != design.Transaction, isEndpoint(action):
		return guard, true
	case how == design.Lease:
		return leased, true
	case how == design.Transaction, len(action.Calls) == 0:
		return transactional, true
	}
	return leased, true
}

// partsOf are the actions that oncebox protects, or could.
func (b *builder) partsOf(actions []design.Action) {
	for _, action := range actions {
		through, has := doorOf(action)
		if !has {
			continue
		}
		one := part{
			Action: action, Ident: b.names.exported(action.Name), Door: through,
			New: action.Guard.Or(design.Nothing) == design.Nothing, Messages: action.Kind == design.Message || action.Kind == "",
		}
		one.Name = registered(action)
		one.Fields = fieldsOf(action)
		if len(one.Fields) > 0 && through != ingest {
			one.Compares = b.names.own(one.Ident + "Fields")
		}
		b.keyed(&one)
		switch through {
		case transactional:
			one.Settings = b.consumer(&one)
		case leased:
			one.Settings = b.leased(&one)
		case guard:
			one.Settings = b.guard(&one)
		case ingest:
			one.Settings = b.ingest(&one)
		case steps:
			b.saga(&one)
		}
		b.Parts = append(b.Parts, one)
	}
}

// registered is the name that an action's consumer has.
func registered(action design.Action) string { return nameOf(cmp.Or(action.Registered, action.Name)) }

// asSaid removes proposed settings from unprotected actions, since this package chooses its own.
func asSaid(actions []design.Action) []design.Action {
	actions = slices.Clone(actions)
	for i := range actions {
		if one := &actions[i]; one.Guard.Or(design.Nothing) == design.Nothing {
			forget(&one.Key)
			forget(&one.Recovery)
			forget(&one.Retention)
			forget(&one.Lease)
		}
	}
	return actions
}

func forget[T any](fact *design.Fact[T]) {
	if !said(*fact) {
		*fact = design.Fact[T]{Why: fact.Why}
	}
}

// nameOf turns an action's name into a valid consumer name.
func nameOf(name string) string {
	const longest = 128 // bytes, as dedup.MaxScopeBytes
	name = plain(strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) {
			return -1
		}
		return r
	}, name))
	if len(name) > longest {
		name = strings.TrimSpace(strings.ToValidUTF8(name[:longest], ""))
	}
	if name == "" {
		return "action"
	}
	return name
}

// fieldsOf are the compared fields that are names in a JSON document. Words, as in "the whole request", are none.
func fieldsOf(action design.Action) (fields []design.Fact[string]) {
	for _, one := range action.Compared {
		if one.Is = strings.TrimSpace(one.Is); one.Is == "" || plain(one.Is) != one.Is || strings.Contains(one.Is, " ") {
			continue
		}
		if !slices.ContainsFunc(fields, func(other design.Fact[string]) bool { return other.Is == one.Is }) {
			fields = append(fields, one)
		}
	}
	return fields
}

// said reports whether a setting is explicit. Defaults are left to oncebox.
func said[T any](fact design.Fact[T]) bool {
	return slices.ContainsFunc(fact.From, func(source document.Source) bool { return source.By != document.Known })
}

// times are the settings of all doors that are lengths of time.
func times(names map[string]design.Fact[time.Duration]) (settings []setting) {
	for _, name := range []string{"Retention", "Horizon", "HandlerTimeout", "Lease"} {
		if fact := names[name]; said(fact) && fact.Is > 0 {
			settings = append(settings, setting{name, duration(fact.Is), because(reasons[name], fact.Why)})
		}
	}
	return settings
}

// reasons say what a time is for.
var reasons = map[string]string{
	"Retention":      "how long a completed intent is remembered",
	"Horizon":        "how late a duplicate can arrive",
	"HandlerTimeout": "how long one run may take",
	"Lease":          "how long an unresponsive process keeps the intent",
}

// because joins what something is for with a person's reason.
func because(what, why string) string {
	if why = plain(why); why != "" {
		return what + ": " + why
	}
	return what
}

// step is a saga step, with the names of the generated fields that hold its implementation.
type step struct {
	Name, Do, Undo string
	// How says how it is done, and undone: "by saga.Leased, on payments".
	How, UndoneHow  string
	Pivot, Harmless bool
	Attempts        int
	// Fails says that it fails once in its test.
	Fails bool
}

// ways are how steps are made.
var ways = map[string]string{"local": "saga.Local", "leased": "saga.Leased", "commanded": "saga.Command"}

// saga has the definition of one.
func (b *builder) saga(p *part) {
	p.Maker, p.Doing = b.own("New"+p.Ident), b.own(p.Ident+"Steps")
	if p.Compares != "" {
		p.Settings = append(p.Settings, setting{"Fingerprint", p.Compares, ""})
	}
	p.Settings = append(p.Settings, times(map[string]design.Fact[time.Duration]{"Retention": p.Retention})...)
	taken := make(names)
	p.Flow = make([]step, len(p.Steps))
	for i, one := range p.Steps {
		made := step{Name: one.Name, Do: taken.exported(one.Name), How: ways[one.Kind], Pivot: one.Pivot, Harmless: one.Harmless, Attempts: one.Attempts, Fails: i == min(1, len(p.Steps)-1)}
		if one.Event {
			made.How, made.Harmless = "oncebox.Await", !one.Pivot && one.Undo == "" && !slices.ContainsFunc(p.Steps[:i], func(before design.Step) bool { return before.Pivot })
		}
		if one.By != "" {
			made.How += ", on the consumer " + plain(one.By)
		}
		if one.Undo != "" && !one.Pivot && !one.Harmless {
			made.Undo, made.UndoneHow = taken.own("Undo"+made.Do), ways[one.Undo]
		}
		p.Flow[i] = made
	}
}
