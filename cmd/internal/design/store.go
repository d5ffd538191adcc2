package design

import (
	"cmp"
	"regexp"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// MongoDB is the database of a program whose only store is that of store/mongodb.
const MongoDB = "MongoDB"

// OnMongoDB reports whether oncebox keeps the system's claims in MongoDB. Only the program can show that: an answer
// that names MongoDB describes another stack.
func (f Facts) OnMongoDB() bool { return f.MongoStore.Is }

// ByStore chooses between what holds on PostgreSQL and what holds on MongoDB.
func (f Facts) ByStore(postgres, mongo string) string {
	if f.OnMongoDB() {
		return mongo
	}
	return postgres
}

var (
	word       = regexp.MustCompile(`\pL+`)
	mongoTerms = map[string]string{
		"PostgreSQL": MongoDB, "row": "document", "rows": "documents", "tables": "collections", "columns": "fields", "Columns": "Fields",
	}
)

// Textf is [document.Textf] for a sentence that holds on both stores. It puts the format into the terms of the system's
// store, and leaves the arguments as they are.
func (f Facts) Textf(format string, args ...any) document.Text {
	if f.OnMongoDB() {
		format = word.ReplaceAllStringFunc(format, func(one string) string { return cmp.Or(mongoTerms[one], one) })
	}
	return document.Textf(format, args...)
}

// Noun says what is inserted.
func (w Write) Noun() string {
	if w.Document {
		return "document"
	}
	return "row"
}

// twoStores says that the programs use MongoDB beside the store that is described.
func (f Facts) twoStores() []document.Paragraph {
	if !f.MongoStore.Known() || f.OnMongoDB() {
		return nil
	}
	return []document.Paragraph{{From: f.MongoStore.From, Text: document.Textf(
		"**What holds for the actions on MongoDB.** Two stores were found, and only PostgreSQL is described. Write a document for each program.")}}
}
