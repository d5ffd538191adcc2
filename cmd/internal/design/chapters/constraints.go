package chapters

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// constraints says what stops a second row, in oncebox's tables and in the system's own.
func constraints(plan design.Plan) []document.Block {
	held, _ := built(plan)
	blocks := general(plan, ownConstraints(held, len(plan.Once)+len(undecided(plan)) > 0)...)
	if elsewhere(plan) {
		blocks = elsewhereConstraints(plan)
	}
	if !plan.HasIndexes() {
		return append(blocks, withoutIndexes(plan)...)
	}
	var missing, there []design.Fact[design.Unique]
	for _, one := range plan.Once {
		switch {
		case !one.Is.Held:
			missing = append(missing, one)
		case !plan.Brief || concerns(plan, one):
			there = append(there, one)
		}
	}
	if len(there) > 0 {
		blocks = append(blocks, document.Paragraph{Text: document.Textf("A unique index allows only %s.", all(rowsOf(plan, there))), From: fromOnce(there)})
	}
	if len(missing) > 0 {
		blocks = append(blocks, missingIndexes(plan, missing)...)
	}
	if open := undecided(plan); len(open) > 0 {
		blocks = append(blocks, undecidedTables(plan, open)...)
	}
	return blocks
}

// concerns reports whether a unique index is more than one of the database's: an action writes to its table, or
// another source names it.
func concerns(plan design.Plan, index design.Fact[design.Unique]) bool {
	return slices.ContainsFunc(index.From, func(one document.Source) bool { return one.By != document.Running }) ||
		slices.ContainsFunc(plan.Actions, func(a design.Action) bool {
			return slices.ContainsFunc(a.Writes, func(w design.Fact[design.Write]) bool { return strings.EqualFold(w.Is.Table, index.Is.Table) })
		})
}

// ownConstraints are those of oncebox that this system uses; others says that it has tables of its own.
func ownConstraints(plan design.Plan, others bool) []document.Block {
	var used []document.Text
	for _, one := range []struct {
		name, collection string
		by               func(design.Action) bool
	}{
		{"inbox_claim_once", "oncebox_claims", goes(design.RollBack)},
		{"idempotency_store_claim_once", "oncebox_records", leased},
		{"saga_once", "oncebox_sagas", goes(design.Resume)},
	} {
		if len(those(plan, one.by)) > 0 {
			used = append(used, mono(plan.ByStore(one.name, one.collection)))
		}
	}
	if len(used) == 0 || plan.Expires() {
		return nil
	}
	text := plan.Textf(plan.ByStore(verb(len(used), "The primary key %s allows", "The primary keys %s allow"), "The `_id` of %s allows")+
		" one row per intent, for all work that goes through oncebox.", all(used))
	if others {
		text = append(text, plan.Textf(" To stop other writers, such as scripts or manual changes, the system’s own tables need unique indexes.")...)
	}
	return []document.Block{document.Paragraph{Text: text}}
}

// missingIndexes says how to make what is missing, and what must be changed with it.
func missingIndexes(plan design.Plan, missing []design.Fact[design.Unique]) []document.Block {
	look, create := indexes(plan, missing)
	blocks := []document.Block{
		document.Paragraph{From: fromOnce(missing), Text: document.Textf(
			"There must be only %s, but no unique index is known to enforce that. First look for duplicates, which would make the index build fail:", all(rowsOf(plan, missing)))},
		document.Code{Language: plan.ByData("sql", "js"), Text: look},
		document.Paragraph{Text: document.Textf("Resolve them, then run:")},
		document.Code{Language: plan.ByData("sql", "js"), Text: create},
	}
	return append(blocks, refused(plan, missing)...)
}

// refused explains how the new indexes affect the actions that write to their tables.
func refused(plan design.Plan, missing []design.Fact[design.Unique]) []document.Block {
	var writers []design.Action
	var conflicts []document.Text
	var from []document.Source
	for _, a := range plan.Actions {
		for _, w := range a.Writes {
			at := slices.IndexFunc(missing, func(one design.Fact[design.Unique]) bool { return one.Is.Table == w.Is.Table })
			if at < 0 || w.Is.Conflict {
				continue
			}
			from = append(from, w.From...)
			if last := len(writers) - 1; last < 0 || writers[last].Name != a.Name {
				writers = append(writers, a)
			}
			conflict := document.Textf("`ON CONFLICT (%s) DO NOTHING`", strings.Join(missing[at].Is.Columns, ", "))
			if !slices.ContainsFunc(conflicts, func(known document.Text) bool { return slices.Equal(known, conflict) }) {
				conflicts = append(conflicts, conflict)
			}
		}
	}
	if len(writers) == 0 {
		return nil
	}
	text := plan.Textf("From then on a second row is an error in %s. Where the row may already exist, "+
		plan.ByData("handle the conflict in the `INSERT`", "use an upsert"), called(writers))
	if onPostgres(plan) {
		text = append(text, document.Textf(": %s", either(conflicts))...)
	}
	return []document.Block{document.Paragraph{Text: append(text, plain(".")...), From: from}}
}

// indexes returns the SQL that finds duplicate rows, and the SQL that creates the unique indexes.
func indexes(plan design.Plan, missing []design.Fact[design.Unique]) (looks, creates string) {
	if plan.On(design.MongoDB) {
		return mongoIndexes(missing)
	}
	concurrently := ""
	if onPostgres(plan) {
		concurrently = " CONCURRENTLY"
	}
	var create, look []string
	for _, one := range missing {
		table, columns := one.Is.Table, make([]string, len(one.Is.Columns))
		for i, column := range one.Is.Columns {
			columns[i] = files.Identifier(plan, column)
		}
		_, short, qualified := strings.Cut(table, ".")
		if !qualified {
			short = table
		}
		name := files.Identifier(plan, strings.Join(append(append([]string{short}, one.Is.Columns...), "once"), "_"))
		list := strings.Join(columns, ", ")
		create = append(create, "CREATE UNIQUE INDEX"+concurrently+" "+name+" ON "+tableName(plan, table)+" ("+list+");")
		look = append(look, "SELECT "+list+", count(*) FROM "+tableName(plan, table)+" GROUP BY "+list+" HAVING count(*) > 1;")
	}
	return strings.Join(look, "\n"), strings.Join(create, "\n")
}

// undecidedTables asks for indexes, and proposes those for columns that name intents.
func undecidedTables(plan design.Plan, open []design.Fact[design.Write]) []document.Block {
	var tables []document.Text
	var from []document.Source
	var likely []design.Fact[design.Unique]
	for _, one := range open {
		tables, from = append(tables, mono(one.Is.Table)), append(from, one.From...)
		for _, column := range one.Is.Columns {
			if slices.ContainsFunc(plan.Actions, func(a design.Action) bool {
				return !proposed(a.Key.From) && a.Key.Is.How != "message id" && slices.Contains(strings.Fields(a.Key.Is.How), column)
			}) {
				likely = append(likely, design.Fact[design.Unique]{Is: design.Unique{Table: one.Is.Table, Columns: []string{column}}, From: one.From})
				break
			}
		}
	}
	text := plan.Textf("It is not specified which columns must be unique in %s.", all(tables))
	if len(likely) == 0 {
		return []document.Block{document.Paragraph{From: from, Text: document.Textf("%s If any must be, add a unique index on them.", text)}}
	}
	_, create := indexes(plan, likely)
	return []document.Block{
		document.Paragraph{From: from, Text: document.Textf("%s To allow only %s, run:", text, all(rowsOf(plan, likely)))},
		document.Code{Language: plan.ByData("sql", "js"), Text: create},
	}
}

// undecided returns the tables that handlers write and for which no unique columns are specified.
func undecided(plan design.Plan) (found []design.Fact[design.Write]) {
	for _, a := range plan.Actions {
		for _, one := range a.Writes {
			if _, stopped := plan.Stops(one); !stopped && one.Is.Inserts != design.Item && !slices.ContainsFunc(plan.Once, func(u design.Fact[design.Unique]) bool { return u.Is.Table == one.Is.Table }) &&
				!slices.ContainsFunc(found, func(w design.Fact[design.Write]) bool { return w.Is.Table == one.Is.Table }) {
				found = append(found, one)
			}
		}
	}
	return found
}

// rowsOf says which rows are meant: "one row in invoice for each order_id".
func rowsOf(plan design.Plan, some []design.Fact[design.Unique]) (told []document.Text) {
	for _, one := range some {
		columns := make([]document.Text, len(one.Is.Columns))
		for i, column := range one.Is.Columns {
			columns[i] = mono(column)
		}
		told = append(told, plan.Textf("one row in `%s` for each %s", one.Is.Table, all(columns)))
	}
	return told
}

func fromOnce(some []design.Fact[design.Unique]) (from []document.Source) {
	for _, one := range some {
		from = append(from, one.From...)
	}
	return from
}

// tableName may have a schema in front.
func tableName(plan design.Plan, table string) string {
	parts := strings.SplitN(table, ".", 2)
	for i := range parts {
		parts[i] = files.Identifier(plan, parts[i])
	}
	return strings.Join(parts, ".")
}
