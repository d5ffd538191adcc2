package files

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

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
