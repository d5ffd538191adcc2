package design

import (
	"cmp"
	"regexp"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// The stores other than PostgreSQL.
const (
	MongoDB  = "MongoDB"
	Redis    = "Redis"
	DynamoDB = "DynamoDB"
)

// Store is a store other than PostgreSQL. A setting is unknown if the store lacks it, or only the running program knows it.
type Store struct {
	Name string
	// Place is the Prefix on Redis, and the Table on DynamoDB.
	Place Fact[string] `json:",omitzero"`
	// Keeps is as it is written in Go: "ByReplicas(2)".
	Keeps             Fact[string]        `json:",omitzero"`
	Grace, SkewBuffer Fact[time.Duration] `json:",omitzero"`
	OnlyWriter        Fact[bool]          `json:",omitzero"`
}

// On reports whether oncebox keeps the system's claims in a store. Only the program can show that: an answer that names
// MongoDB describes another stack.
func (f Facts) On(store string) bool { return f.Store.Is.Name == store }

// Expires reports whether the store's server deletes what has expired, so that nothing is swept.
func (f Facts) Expires() bool { return f.On(Redis) || f.On(DynamoDB) }

// ByStore chooses among what holds on PostgreSQL, MongoDB, Redis and DynamoDB, in this order. The last text holds for the rest.
func (f Facts) ByStore(texts ...string) string {
	place := map[string]int{MongoDB: 1, Redis: 2, DynamoDB: 3}[f.Store.Is.Name]
	return texts[min(place, len(texts)-1)]
}

// ByData chooses between what holds for data of the system's own in tables, and in MongoDB.
func (f Facts) ByData(tables, mongo string) string { return f.ByStore(tables, mongo, tables) }

// HasIndexes reports whether the system's own data is in a database that has unique indexes.
func (f Facts) HasIndexes() bool { return !f.Expires() || f.Database.Is != f.Store.Is.Name }

var (
	word  = regexp.MustCompile(`\pL+`)
	terms = map[string]map[string]string{
		MongoDB:  {"PostgreSQL": MongoDB, "row": "document", "rows": "documents", "tables": "collections", "columns": "fields", "Columns": "Fields"},
		Redis:    {"PostgreSQL": Redis, "COMMIT": "the commit", "redriven": "sent again"},
		DynamoDB: {"PostgreSQL": DynamoDB, "COMMIT": "the commit"},
	}
)

// Worded puts a sentence that holds on every store into the terms of the system's.
func (f Facts) Worded(text string) string {
	return word.ReplaceAllStringFunc(text, func(one string) string { return cmp.Or(terms[f.Store.Is.Name][one], one) })
}

// Textf is [document.Textf] with a format that is [Facts.Worded]. It leaves the arguments as they are.
func (f Facts) Textf(format string, args ...any) document.Text {
	return document.Textf(f.Worded(format), args...)
}

// Item is what is inserted on DynamoDB.
const Item = "item"

// Noun says what is inserted.
func (w Write) Noun() string { return cmp.Or(w.Inserts, "row") }

// twoStores says that the programs use another store beside the one that is described.
func (f Facts) twoStores() []document.Paragraph {
	if !f.OtherStore.Known() {
		return nil
	}
	return []document.Paragraph{{From: f.OtherStore.From, Text: f.Textf(
		"**What holds for the actions on %s.** Two stores were found, and only PostgreSQL is described. Write a document for each program.", f.OtherStore.Is)}}
}

// storeFindings are what the store refuses, and what it may lose.
func (f Facts) storeFindings() []Finding {
	refused := f.which(func(one Action) bool {
		return f.Expires() && one.Guard.Is == Steps || f.On(Redis) && (one.Guard.Is == Transaction || one.Sends(Outbox))
	})
	found := about("not-offered", refused, guard, f.Worded("**PostgreSQL does not offer what is used by %s.** The store [refuses it](#store)."))
	if keeps := f.Store.Is.Keeps; keeps.Is == "MayForget" {
		found = append(found, Finding{Rule: "may-forget", From: keeps.From, Text: document.Textf(
			"**A failover or a restart of Redis can repeat effects.** `Keeps` is `MayForget`. Where that costs money, [choose another](#store).")})
	}
	return found
}
