package program

import (
	"cmp"
	"go/ast"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const sqlName = "([\\w.\"`]+)"

var (
	// defines matches the statements that add unique constraints, or take them away.
	defines = regexp.MustCompile(`(?is)\bcreate\s+(?:unlogged\s+)?table\s+(?:if\s+not\s+exists\s+)?` + sqlName + `\s*(\([^;]*)` +
		`|\bcreate\s+unique\s+index\s+(?:concurrently\s+)?(?:if\s+not\s+exists\s+)?(\S+\s+)?on\s+(?:only\s+)?` + sqlName + `\s*(?:using\s+\w+\s*)?(\([^;]*)` +
		`|\balter\s+table\s+(?:if\s+exists\s+)?(?:only\s+)?` + sqlName + `([^;]*)` +
		`|\bdrop\s+(?:index|table)\s+(?:concurrently\s+)?(?:if\s+exists\s+)?` + sqlName)
	constraint = regexp.MustCompile(`(?is)\b(?:primary\s+key|unique)\b(?:\s+nulls\s+not\s+distinct|\s+key\s+\w+)?\s*(?:\(([^()]*)\))?`)
	// generatedValue matches a column that the database fills with a new value for each row.
	generatedValue = regexp.MustCompile(`(?i)serial\b|\bidentity\b|auto_increment|\bdefault\s+\w*(uuid|nextval)`)
	withdraws      = regexp.MustCompile(`(?i)\bdrop\s+(constraint|column)\b|\brename\b`)
	partial        = regexp.MustCompile(`(?i)\bwhere\b`)
	comment        = regexp.MustCompile(`--[^\n]*`)
	// downwards begins the part of a migration that undoes it, for goose, sql-migrate, dbmate and tern.
	downwards = regexp.MustCompile(`(?i)--\s*(\+goose down|\+migrate down|migrate:down|-- create above / drop below)`)
)

// declaredUnique is a unique constraint or index in the program's SQL.
type declaredUnique struct {
	index string
	design.Fact[design.Unique]
}

// findConstraints reads the unique constraints of the tables that handlers write from SQL files and strings.
func (r *reader) findConstraints(folders []string) {
	var all []declaredUnique
	for _, name := range sqlFiles(folders) {
		if text, err := os.ReadFile(name); err == nil { //nolint:gosec // it is in a folder that the user has named
			up := downwards.Split(string(text), 2)[0]
			all = define(all, up, document.Source{By: document.Program, File: filepath.ToSlash(name), Line: 1})
		}
	}
	r.each(func(in *syntax.Package, node ast.Node) {
		if literal, is := node.(*ast.BasicLit); is && !r.idle[in] {
			if text, err := strconv.Unquote(literal.Value); err == nil {
				all = define(all, text, r.at(literal))
			}
		}
	})
	for _, one := range all {
		writers := slices.DeleteFunc(slices.Clone(r.order), func(g *guard) bool {
			return !slices.ContainsFunc(g.Writes, func(w design.Fact[design.Write]) bool { return strings.EqualFold(w.Is.Table, one.Is.Table) })
		})
		// Another program may have a table of that name in a database of its own.
		owner := r.programAt(one.From[0].File)
		foreign := slices.ContainsFunc(writers, func(g *guard) bool { return owner != "" && g.program != "" && g.program != owner })
		if len(writers) > 0 && !foreign {
			r.facts.Once = append(r.facts.Once, one.Fact)
		}
	}
}

// programAt is the program of the package in whose folder a file is; "" if there is none, or several use it.
func (r *reader) programAt(file string) string {
	for _, one := range r.Packages {
		if one.Dir == path.Dir(file) {
			return r.programs[one]
		}
	}
	return ""
}

// sqlFiles are in the order of their names, as migrations run. unique.sql only proposes indexes: see --code.
func sqlFiles(folders []string) (all []string) {
	for _, folder := range folders {
		dirs, _ := syntax.Expand(folder) // Load has reported that
		for _, dir := range dirs {
			entries, _ := os.ReadDir(dir)
			for _, one := range entries {
				if name := one.Name(); strings.HasSuffix(name, ".sql") && !strings.HasSuffix(name, "down.sql") && name != "unique.sql" {
					all = append(all, filepath.Join(dir, name))
				}
			}
		}
	}
	return all
}

// define applies the statements of a text that begins at a place. A change that may remove a constraint removes all
// of its table.
func define(all []declaredUnique, text string, begins document.Source) []declaredUnique {
	text = comment.ReplaceAllString(text, "")
	for _, at := range defines.FindAllStringSubmatchIndex(text, -1) {
		part := func(i int) string { return text[max(at[2*i], 0):max(at[2*i+1], 0)] }
		table, place := sqlWord(cmp.Or(part(1), part(4), part(6), part(8))), begins
		place.Line += strings.Count(text[:at[0]], "\n")
		var found [][]string
		switch {
		case part(1) != "":
			found = uniqueOf(listed(part(2)))
		case part(4) != "":
			if columns := columnsOf(listed(part(5))); len(columns) > 0 && !partial.MatchString(part(5)) {
				found = append(found, columns)
			}
		case part(8) != "" || withdraws.MatchString(part(7)):
			all = slices.DeleteFunc(all, func(one declaredUnique) bool { return one.Is.Table == table || one.index == table })
		default:
			if added := constraint.FindStringSubmatch(part(7)); added != nil && added[1] != "" {
				found = append(found, columnsOf(strings.Split(added[1], ",")))
			}
		}
		for _, columns := range found {
			all = append(all, declaredUnique{sqlWord(part(3)), fact(design.Unique{Table: table, Columns: columns, Held: true}, place)})
		}
	}
	return all
}

// uniqueOf returns the unique columns in the definition of a table, but for those that the database generates.
func uniqueOf(definitions []string) (all [][]string) {
	var generated []string
	for _, one := range definitions {
		name, _, _ := strings.Cut(strings.Join(strings.Fields(one), " "), " ")
		if generatedValue.MatchString(one) {
			generated = append(generated, sqlWord(name))
		}
		if found := constraint.FindStringSubmatch(one); found != nil {
			all = append(all, columnsOf(strings.Split(cmp.Or(found[1], name), ",")))
		}
	}
	return slices.DeleteFunc(all, func(columns []string) bool {
		return len(columns) == 0 || slices.ContainsFunc(columns, func(one string) bool { return slices.Contains(generated, one) })
	})
}

// listed returns the items of the list in parentheses with which a text begins.
func listed(text string) (items []string) {
	depth, from := 0, 1
	for i, sign := range text {
		switch {
		case sign == '(':
			depth++
		case sign == ',' && depth == 1:
			items, from = append(items, strings.TrimSpace(text[from:i])), i+1
		case sign == ')':
			if depth--; depth == 0 {
				return append(items, strings.TrimSpace(text[from:i]))
			}
		}
	}
	return nil
}

// columnsOf returns the names in a list of columns; none if it has an expression.
func columnsOf(items []string) (columns []string) {
	for _, one := range items {
		if words := strings.Fields(one); len(words) > 0 && !strings.Contains(one, "(") {
			columns = append(columns, sqlWord(words[0]))
		} else {
			return nil
		}
	}
	return columns
}

// sqlWord is a name as the database has it, without its schema.
func sqlWord(name string) string {
	name = strings.TrimSpace(name[strings.LastIndexByte(name, '.')+1:])
	if !signs.MatchString(name) {
		return strings.ToLower(name)
	}
	return signs.ReplaceAllString(name, "")
}

var (
	conflictTarget = regexp.MustCompile(`(?is)\bon\s+conflict\s*(\(.*)`)
	valuesOf       = regexp.MustCompile(`(?is)\bvalues\s*(\(.*)`)
	freshSQL       = regexp.MustCompile(`(?i)uuid\w*\(|nextval|random|now\(|current_time|clock_time|^default$`)
	// randomID matches the short names of functions that make one.
	randomID = regexp.MustCompile(`^((uuid|shortuuid|ulid|xid|ksuid)\.(New(String|Random|V[1467]|UUID)?|Make)|watermill\.New(UUID|ShortUUID|ULID)|rand\.\w+)$`)
)

// repeatable fills in what decides whether a second run of an INSERT meets the row of the first.
func (w *walk) repeatable(one *design.Write, text string, at ast.Expr, in *syntax.Frame) {
	if target := conflictTarget.FindStringSubmatch(text); target != nil {
		one.Target = columnsOf(listed(target[1]))
	}
	values := valuesOf.FindStringSubmatch(text)
	if values == nil {
		return
	}
	call, place := w.argument(at)
	for i, value := range listed(values[1]) {
		fresh := freshSQL.MatchString(value)
		number := 0
		if digits, is := strings.CutPrefix(strings.Split(value, "::")[0], "$"); is {
			number, _ = strconv.Atoi(digits)
		} else if value == "?" {
			number = i + 1
		}
		if number > 0 && call != nil && number < len(call.Args)-place {
			fresh = w.fresh(syntax.Value{Expr: call.Args[place+number], In: in}, 0)
		}
		switch {
		case fresh && i < len(one.Columns):
			one.Fresh = append(one.Fresh, one.Columns[i])
		case fresh:
			one.Fresh = append(one.Fresh, design.SomeColumn)
		}
	}
}

// fresh reports whether the handler makes a value of the time, or at random.
func (w *walk) fresh(of syntax.Value, depth int) bool {
	return slices.ContainsFunc(w.Origins(of), func(one syntax.Value) bool {
		call, is := one.Expr.(*ast.CallExpr)
		if !is || w.seen[w.Around(call)] == 0 { // what a producer has made is the same in each delivery
			return false
		}
		method, is := call.Fun.(*ast.SelectorExpr)
		if !is {
			return false
		}
		if name := w.shortName(call); name != "" {
			return name == "time.Now" || randomID.MatchString(name)
		}
		return depth < 2 && w.fresh(syntax.Value{Expr: method.X, In: one.In}, depth+1) // uuid.New().String()
	})
}

var major = regexp.MustCompile(`/v\d+$`)

// shortName is that of another module's function, as in "uuid.New"; "" for other calls.
func (r *reader) shortName(call *ast.CallExpr) string {
	from, name := r.Outside(call.Fun)
	if from == "" {
		return ""
	}
	return path.Base(major.ReplaceAllString(from, "")) + "." + name
}
