// Package schema is what ent generates package ent from.
package schema

import (
	"entgo.io/ent"
	"entgo.io/ent/schema/field"
)

// Invoice is a row of invoices.
type Invoice struct{ ent.Schema }

// Fields are its columns.
func (Invoice) Fields() []ent.Field {
	return []ent.Field{field.String("id").StorageKey("order_id"), field.Int64("cents")}
}
