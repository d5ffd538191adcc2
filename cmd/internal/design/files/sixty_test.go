package files_test

import (
	"fmt"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/dedup/provider"
)

func fact[T any](is T) design.Fact[T] {
	return design.Fact[T]{Is: is, From: []document.Source{{By: document.Person, File: "oncebox.yaml", Line: 1}}}
}

// nasty are names that try to be something else.
var nasty = []string{
	`a"b`, "func", "order", "*/ import \"os\"", "two\nlines", "-- DROP TABLE x;", "{{.}} }}", "zahlung-größe", "חשבונית", "2fa", "`", `\`, "+build ignore", "%s",
	"Sweeper", "given", "a\u202eb", "c\u200dd", "consumer", "order:", "# x", "'", "$1",
}

// sixty has actions of all kinds, in all ways of being protected, with what providers there are.
func sixty() design.Facts {
	kinds := []design.Kind{design.Message, design.Request, design.Webhook, design.Job, design.Call}
	guards := []design.Guard{design.Nothing, design.Transaction, design.Lease}
	ways := []design.Recovery{
		{Path: design.Repeat, Window: 5 * time.Hour}, {Path: design.Ask}, {Path: design.Decide}, {Path: design.Abandon}, {Path: design.RollBack},
	}
	keys := []string{"", "metadata order_id", "JSON order.id", "message id", "the event's \"id\"\n"}
	scopes := []design.Scope{design.Everyone, design.User, design.Account, design.Tenant}
	profiles := provider.Profiles()
	facts := design.Facts{System: fact("Sixty */ \n package x"), Language: fact("Go"), Database: fact("PostgreSQL"), Sweeps: fact("command")}
	for i := range 60 {
		name := nasty[i%len(nasty)]
		action := design.Action{
			Name: name, Kind: kinds[i%len(kinds)], Guard: fact(guards[i%len(guards)]), Does: fact("does\n" + name), Damage: fact(design.Damage{Kind: design.Money, Text: name}),
			Key: fact(design.Key{How: keys[i%7%len(keys)], Example: name}), Scope: fact(scopes[i%len(scopes)]), Recovery: fact(ways[i/3%len(ways)]),
			Route: fact("PUT /" + name), Retention: fact(8*24*time.Hour + time.Duration(i)*time.Second), Lease: fact(time.Duration(i+2) * time.Second), Timeout: fact(time.Minute),
			Answers: fact([]string{"full", "code"}[i%2]), Sealed: fact(i%8 == 0),
		}
		if i >= len(nasty) {
			action.Name = fmt.Sprint(name, i)
		}
		if i%2 == 0 {
			action.Compared = []design.Fact[string]{fact("order.cents"), fact("order"), fact(name), fact("the whole request")}
			action.Ignored = []design.Fact[string]{fact(name)}
		}
		if i%4 > 1 {
			action.Calls = []design.Fact[string]{fact(profiles[i%len(profiles)].Name), fact("somebody else")}[:1+i%2]
		}
		facts.Actions = append(facts.Actions, action)
	}
	facts.Actions = append(facts.Actions, design.Action{Name: "a saga", Kind: design.Saga, Steps: []design.Step{
		{Name: "func", Kind: "local", Undo: "local", Attempts: 3}, {Name: "Func", Kind: "leased", Pivot: true}, {Name: "func.", Kind: "commanded"},
	}})
	return facts
}
