package design

import (
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// inserts are those of all actions into one table.
type inserts struct {
	table   string
	writers []Action
	// careful reports whether every insert tolerates an existing row.
	careful bool
	columns [][]string
	from    []document.Source
}

func (f Facts) tables() (all []inserts) {
	for _, one := range f.Actions {
		for _, write := range one.Writes {
			if write.Is.Inserts == Item { // no index can stop a second
				continue
			}
			at := slices.IndexFunc(all, func(held inserts) bool { return strings.EqualFold(held.table, write.Is.Table) })
			if at < 0 {
				at, all = len(all), append(all, inserts{table: write.Is.Table, careful: true})
			}
			if !slices.Contains(called(all[at].writers), one.Name) {
				all[at].writers = append(all[at].writers, one)
			}
			all[at].careful = all[at].careful && write.Is.Conflict
			all[at].columns = append(all[at].columns, write.Is.Columns)
			all[at].from = sourcesOf(all[at].from, write.From)
		}
	}
	return all
}

// meant returns the columns of a table that should be unique and have no known index.
func (f Facts) meant(table string) (one Fact[Unique], said bool) {
	at := slices.IndexFunc(f.Once, func(one Fact[Unique]) bool { return !one.Is.Held && strings.EqualFold(one.Is.Table, table) })
	if at < 0 {
		return Fact[Unique]{}, false
	}
	return f.Once[at], true
}

// held reports whether a unique index covers every insert. If the database was not read, ON CONFLICT in every statement
// counts as evidence of one.
func (f Facts) held(in inserts) bool {
	return in.careful && !f.looked() || slices.ContainsFunc(f.Once, func(index Fact[Unique]) bool {
		return index.Is.Held && strings.EqualFold(index.Is.Table, in.table) && !slices.ContainsFunc(in.columns, func(columns []string) bool {
			return len(columns) > 0 && !within(index.Is.Columns, columns)
		})
	})
}

// answeredOnce reports whether the answers name any unique columns.
func (f Facts) answeredOnce() bool {
	return slices.ContainsFunc(f.Once, func(one Fact[Unique]) bool {
		return slices.ContainsFunc(one.From, func(place document.Source) bool { return place.By == document.Person })
	})
}

// shared are the tables that several handlers write, and of which nothing stops a second row.
func (f Facts) shared() []inserts {
	return slices.DeleteFunc(f.tables(), func(one inserts) bool {
		_, meant := f.meant(one.table)
		return len(one.writers) < 2 || f.held(one) || f.answeredOnce() && !meant
	})
}

// sharedNames are the names of those tables, of all programs.
func (f Facts) sharedNames() (names []string) {
	for _, program := range f.programs() {
		for _, one := range program.shared() {
			if !slices.Contains(names, one.table) {
				names = append(names, one.table)
			}
		}
	}
	return names
}

func (f Facts) sharedTables() (found []Finding) {
	unseen := "no unique index stops the second " + f.ByData("row", "document")
	if !f.looked() {
		unseen = "no known unique index stops the second " + f.ByData("row", "document")
	}
	var unsaid []inserts
	for _, one := range f.shared() {
		once, meant := f.meant(one.table)
		if !meant {
			unsaid = append(unsaid, one)
			continue
		}
		found = append(found, Finding{Rule: "shared-table", From: sourcesOf(one.from, once.From), Text: f.Textf(
			"**%s can get two rows for one %s.** %s write to it, and %s. Add [the missing index](#constraints).",
			these(one.table), these(once.Is.Columns...), these(called(one.writers)...), unseen)})
	}
	if len(unsaid) == 0 {
		return found
	}
	var tables []string
	var from []document.Source
	for _, one := range unsaid {
		tables, from = append(tables, one.table), append(from, one.from...)
	}
	who := document.Textf("Several handlers write to each of them")
	if len(unsaid) == 1 {
		who = document.Textf("%s write to it", these(called(unsaid[0].writers)...))
	}
	return append(found, Finding{Rule: "shared-table", From: from, Text: f.Textf(
		"**%s can get the same row twice.** %s, and %s. Specify which columns must be unique, and add [an index](#constraints).", these(tables...), who, unseen)})
}

// missingIndexes finds columns that must be unique but have no unique index.
func (f Facts) missingIndexes() []Finding {
	var missing []document.Text
	var from []document.Source
	shared, looked := f.sharedNames(), f.looked()
	for _, one := range f.Once {
		if !one.Is.Held && looked && !slices.ContainsFunc(shared, func(table string) bool { return strings.EqualFold(table, one.Is.Table) }) {
			missing = append(missing, document.Textf("`%s` (%s)", one.Is.Table, strings.Join(one.Is.Columns, ", ")))
			from = append(from, one.From...)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return []Finding{{Rule: "missing-index", From: from,
		Text: f.Textf("**Columns that must be unique have no unique index:** %s. A script or a second handler can insert duplicates. [Add the index](#constraints).", and(missing...))}}
}
