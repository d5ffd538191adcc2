package files

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// came is a test's input: a duplicate, and different content with the same key.
type came struct {
	// ID says that the message's own id is the key, Others that a test can't make a message with one.
	ID, Others bool
	// Metadata has names and values, in turn.
	Metadata []string
	// One and Another are bodies; Another is empty where nothing is compared.
	One, Another string
	// Scoped reports whether the same key can exist in another scope.
	Scoped bool
}

// Headers is the metadata as arguments in Go.
func (c came) Headers() string {
	var list strings.Builder
	for _, one := range c.Metadata {
		list.WriteString(", " + literal(one))
	}
	return list.String()
}

// keyed finds out how a test names an intent.
func (b *builder) keyed(p *part) {
	var paths []string
	example := "intent-1"
	if given := plain(p.Key.Is.Example); given != "" && len(given) < 100 {
		example = given
	}
	scoped := p.Scope.Known() && p.Scope.Is != design.Everyone
	p.Came.Scoped = scoped && p.Messages || p.Door == guard && p.Scope.Is != design.Everyone
	if p.Messages {
		found := keyerOf(p.Key)
		if found.Value == "" || found.Others {
			found.Metadata = []string{"key"}
		}
		for _, name := range found.Metadata {
			p.Came.Metadata = append(p.Came.Metadata, name, example)
		}
		p.Came.ID, p.Came.Others, paths = found.ID, found.Others, found.Paths
		p.Came.Scoped = p.Came.Scoped && !found.Scoped
	}
	fields := make([]string, len(p.Fields))
	for i, one := range p.Fields {
		fields[i] = one.Is
	}
	if p.Door == guard && len(fields) == 0 || p.Door == ingest {
		fields = []string{"content"}
	}
	fields = slices.DeleteFunc(fields, func(one string) bool { return slices.Contains(paths, one) })
	p.Came.One = payload(paths, example, fields, "one")
	if len(fields) > 0 {
		p.Came.Another = payload(paths, example, fields, "another")
	}
}

// key is the setting that names the intent of a message.
func (b *builder) key(p *part) setting {
	if !p.Messages {
		return setting{"Key", "consumer.NoMessages()", "the caller of Do passes the key"}
	}
	value, name := keyerOf(p.Key).Value, plain(p.Key.Is.How)
	if value == "" {
		test := `consumer.Metadata("key")`
		if p.Came.Scoped {
			test = `consumer.InScope(consumer.Metadata("scope"), consumer.Metadata("key"))`
		}
		why := p.Ident + "Key extracts the key of a message, as consumer.Metadata does: " + name + "."
		if name == "" && b.explained {
			why = ""
		} else if name == "" {
			why = "Each Keyer extracts the key of a message, as consumer.Metadata does. The key must be the same on every delivery, and different for each intent."
			b.explained = true
		}
		return setting{"Key", b.needs(need{Name: p.Ident + "Key", Type: "consumer.Keyer", Test: test, Why: why}), p.Key.Why}
	}
	if p.Came.Scoped {
		scope := b.needs(need{
			Name: p.Ident + "Scope", Type: "consumer.Keyer", Test: `consumer.Metadata("scope")`,
			Why: p.Ident + "Scope extracts the scope of the key, as consumer.Metadata does: the " + string(p.Scope.Is) + ".",
		})
		value = "consumer.InScope(" + scope + ", " + value + ")"
	}
	return setting{"Key", value, p.Key.Why}
}

// payload is JSON that has a value at each path.
func payload(keys []string, key string, fields []string, value string) string {
	root := make(map[string]any)
	for _, one := range fields {
		put(root, strings.Split(one, "."), value)
	}
	for _, one := range keys {
		put(root, strings.Split(one, "."), key)
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(root) // maps and strings
	return strings.TrimSpace(text.String())
}

// put sets the value at a path, or below what is there.
func put(in map[string]any, path []string, value string) {
	inner, is := in[path[0]].(map[string]any)
	switch {
	case len(path) == 1 && is:
		for _, below := range slices.Sorted(maps.Keys(inner)) {
			if _, deeper := inner[below].(map[string]any); !deeper {
				inner[below] = value
			}
		}
	case len(path) == 1:
		in[path[0]] = value
	default:
		if !is {
			inner = make(map[string]any)
			in[path[0]] = inner
		}
		put(inner, path[1:], value)
	}
}

// keyer finds the key of a message.
type keyer struct {
	// Value makes it in Go; empty where the facts don't say how.
	Value string
	// Metadata and Paths are where messages have it, ID says that it is their own.
	Metadata, Paths []string
	ID              bool
	// Others says that only those who send such messages can make one.
	Others bool
	// Scoped says that the scope is a part of it.
	Scoped bool
}

// keyerOf reads how a key is made, as in "metadata order_id with JSON customer.id".
func keyerOf(key design.Fact[design.Key]) keyer {
	how := plain(key.Is.How)
	for _, one := range []struct{ between, name string }{{", or else ", "FirstOf"}, {" with ", "Join"}} {
		parts := strings.Split(how, one.between)
		if len(parts) == 1 {
			continue
		}
		var joined keyer
		values := make([]string, len(parts))
		for i, part := range parts {
			found := keyerOf(design.Fact[design.Key]{Is: design.Key{How: part}, From: key.From})
			if found.Value == "" {
				return keyer{}
			}
			values[i] = found.Value
			if i == 0 || one.name == "Join" {
				joined.Metadata, joined.Paths = append(joined.Metadata, found.Metadata...), append(joined.Paths, found.Paths...)
				joined.ID, joined.Others = joined.ID || found.ID, joined.Others || found.Others
			}
		}
		joined.Value = "consumer." + one.name + "(" + strings.Join(values, ", ") + ")"
		return joined
	}
	program := slices.ContainsFunc(key.From, func(from document.Source) bool { return from.By == document.Program })
	at, name, _ := strings.Cut(how, " ")
	switch {
	case strings.Contains(how, "…"): // a part of it is known when the program runs
	case how == "message id":
		return keyer{Value: "consumer.MessageUUID()", ID: true}
	case how == "the event's id" && program: // as package webhook stores it
		return keyer{Value: "consumer.Metadata(webhook.HeaderID)", Metadata: []string{"webhook_id"}, Scoped: true}
	case how == "the saga's step" && program:
		return keyer{Value: "consumer.KeyFunc(saga.CommandKey)", Others: true}
	case how == "source and id of the CloudEvent":
		return keyer{Value: "consumer.CloudEvent()", Metadata: []string{"ce-source", "ce-id"}}
	case at == "metadata" && name != "":
		return keyer{Value: "consumer.Metadata(" + literal(name) + ")", Metadata: []string{name}}
	case at == "JSON" && name != "":
		paths := strings.Split(name, ", ")
		values := make([]string, len(paths))
		for i, one := range paths {
			values[i] = literal(one)
		}
		return keyer{Value: "consumer.JSONFields(" + strings.Join(values, ", ") + ")", Paths: paths}
	}
	return keyer{}
}
