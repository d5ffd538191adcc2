package files

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// unique has the indexes that are meant to be there and are not, so that they can be made while the system
// runs. It reports false when none is missing.
func unique(plan design.Plan) (File, bool) {
	mysql := dialect(plan) == "mysql"
	quote := func(name string) string { return Identifier(plan, name) }
	indexes := make(names)
	var all strings.Builder
	for _, one := range plan.Once {
		if one.Is.Held || one.Is.Table == "" || len(one.Is.Columns) == 0 {
			continue
		}
		var table, columns, there []string
		for _, part := range tableParts(one.Is.Table) {
			table = append(table, quote(part))
		}
		for _, column := range one.Is.Columns {
			column = quote(bare(column))
			columns, there = append(columns, column), append(there, column+" IS NOT NULL")
		}
		on, listed := strings.Join(table, "."), strings.Join(columns, ", ")
		index := quote(indexes.own(indexName(one.Is)))
		create := "CREATE UNIQUE INDEX CONCURRENTLY " + index + " ON " + on + " (" + listed + ");"
		if mysql {
			create = "CREATE UNIQUE INDEX " + index + " ON " + on + " (" + listed + ") ALGORITHM = INPLACE LOCK = NONE;"
		}
		fmt.Fprintf(&all, "\n%sSELECT %s, count(*) FROM %s WHERE %s GROUP BY %s HAVING count(*) > 1;\n%s\n",
			comment("--", sentence(one.Why)), listed, on, strings.Join(there, " AND "), listed, create)
	}
	intro := "These indexes prevent duplicate rows from any writer. The tables stay writable during the build. Run each statement separately, outside a transaction. " +
		"Each SELECT must return nothing: duplicate rows make the index build fail."
	if !mysql {
		intro += " A failed build leaves an invalid index: remove it with DROP INDEX CONCURRENTLY, and start again."
	}
	return File{
		Name: "unique.sql", Language: "sql", Summary: "The missing unique indexes, which can be built while the system runs.", Content: comment("--", intro) + all.String(),
	}, all.Len() > 0
}

var withSchema = regexp.MustCompile("^([A-Za-z_][A-Za-z0-9_$]*|\"[^\"]+\")\\.([A-Za-z_][A-Za-z0-9_$]*|\"[^\"]+\")$")

// tableParts are the names of a table and of its schema, if that is there.
func tableParts(name string) []string {
	if parts := withSchema.FindStringSubmatch(name); parts != nil {
		return []string{bare(parts[1]), bare(parts[2])}
	}
	return []string{bare(name)}
}

// bare is a name without the quotes around it.
func bare(name string) string {
	if last := len(name) - 1; last > 1 && name[0] == name[last] && strings.ContainsRune("\"`", rune(name[0])) {
		return name[1:last]
	}
	return name
}

// indexName is short enough for each database, also with a number behind it.
func indexName(one design.Unique) string {
	const room = 50 // bytes of 63
	words := strings.FieldsFunc(strings.ToLower(strings.Join(append([]string{one.Table}, one.Columns...), "_")), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	name := strings.Join(words, "_")
	return name[:min(len(name), room)] + "_once"
}
