package program

import (
	"go/ast"
	"go/types"
	"reflect"
	"regexp"
	"strings"
	"unicode"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

var (
	insert     = regexp.MustCompile("(?is)\\binsert\\s+(?:or\\s+\\w+\\s+|ignore\\s+)?into\\s+([\\w.\"`…%$\\[\\]{}]+)(?:\\s+as\\s+\\w+)?\\s*(?:\\(([^()]*)\\))?")
	conflict   = regexp.MustCompile(`(?is)\bon\s+conflict\b|\bon\s+duplicate\s+key\b|\binsert\s+(or\s+)?ignore\b`)
	overwrites = regexp.MustCompile(`(?is)\bupdate\b.*=|\bdelete\s+from\b|\bmerge\s+into\b`)
	signs      = regexp.MustCompile("[\"`\\[\\]]")
)

// statements finds the rows that a function inserts by SQL.
func (w *walk) statements(function syntax.Function) {
	w.Texts(function.Body(), function.In, func(text string, at ast.Expr) {
		if w.guarded(at, function.Node) {
			return
		}
		w.host(text, at)
		w.changed(text, at)
		if !writing.MatchString(text) {
			return
		}
		w.otherWrites = w.otherWrites || overwrites.MatchString(text)
		how := w.runBy(at, function.In)
		w.commits = append(w.commits, fact(how, w.at(at)))
		for _, found := range insert.FindAllStringSubmatch(text, -1) {
			table := signs.ReplaceAllString(found[1], "")
			if table = table[strings.LastIndexByte(table, '.')+1:]; table == "" || strings.ContainsAny(table, "…%$") {
				w.otherWrites = true // known only when it runs
				continue
			}
			one := design.Write{Table: table, Conflict: conflict.MatchString(text), Tx: how == design.WithClaim}
			for _, column := range strings.Split(signs.ReplaceAllString(found[2], ""), ",") {
				if column = strings.TrimSpace(column); column != "" && !strings.ContainsAny(column, " …%$'") {
					one.Columns = append(one.Columns, column)
				}
			}
			w.repeatable(&one, text, at, function.In)
			w.write(fact(one, w.at(at)))
		}
	})
}

// model finds the rows that are inserted by GORM, bun and ent.
func (w *walk) model(call *ast.CallExpr, in *syntax.Frame) {
	selector, is := call.Fun.(*ast.SelectorExpr)
	if !is {
		return
	}
	var row ast.Expr
	switch selector.Sel.Name {
	case "Create", "CreateInBatches", "Save", "FirstOrCreate":
		if len(call.Args) > 0 && w.chained(selector.X, in, "gorm.io/gorm") {
			row = call.Args[0]
		} else if table := w.entTable(selector); table != "" {
			w.mapped(table, call)
		}
	case "Model":
		if len(call.Args) == 1 && syntax.Method(selector.X) == "NewInsert" && w.chained(selector.X, in, "github.com/uptrace/bun") {
			row = call.Args[0]
		}
	}
	if row == nil {
		return
	}
	if table := w.tableOf(w.Type(row)); table != "" {
		w.mapped(table, call)
	}
}

// mapped notes a row that a library inserts, in a transaction that can't be seen.
func (w *walk) mapped(table string, call *ast.CallExpr) {
	w.write(fact(design.Write{Table: table}, w.at(call)))
	w.commits = append(w.commits, fact(design.Unfollowed, w.at(call)))
}

// chained reports whether methods are called, one after another, on something of a module.
func (w *walk) chained(on ast.Expr, in *syntax.Frame, module string) bool {
	for {
		for _, from := range w.madeBy(syntax.Value{Expr: on, In: in}) {
			if syntax.Within(from, module) {
				return true
			}
		}
		switch part := on.(type) {
		case *ast.CallExpr:
			on = part.Fun
		case *ast.SelectorExpr:
			on = part.X
		default:
			return false
		}
	}
}

// entTable is the table of a client that ent has made, as in client.Order.Create().
func (w *walk) entTable(create *ast.SelectorExpr) string {
	pointer, is := w.Type(create.X).(*types.Pointer)
	if !is {
		return ""
	}
	client, is := pointer.Elem().(*types.Named)
	if !is || client.Obj().Pkg() == nil || !strings.HasSuffix(client.Obj().Pkg().Path(), "/ent") {
		return ""
	}
	name, is := strings.CutSuffix(client.Obj().Name(), "Client")
	if !is {
		return ""
	}
	return plural(name)
}

var bunTable = regexp.MustCompile(`(?:^|,)table:([^,]+)`)

// tableOf is the table of a struct's rows: as a tag or a method names it, or else as GORM and bun do.
func (w *walk) tableOf(row types.Type) string {
	for {
		switch kind := row.(type) {
		case *types.Pointer:
			row = kind.Elem()
			continue
		case *types.Slice:
			row = kind.Elem()
			continue
		case *types.Named:
			fields, is := kind.Underlying().(*types.Struct)
			if !is {
				return ""
			}
			for i := range fields.NumFields() {
				if tag := bunTable.FindStringSubmatch(reflect.StructTag(fields.Tag(i)).Get("bun")); tag != nil {
					return tag[1]
				}
			}
			if table := w.Returned(kind, "TableName"); table != "" {
				return table
			}
			return plural(kind.Obj().Name())
		}
		return ""
	}
}

// plural is the table of rows that are called so: order_items for OrderItem.
func plural(name string) string {
	var snake strings.Builder
	for i, letter := range name {
		if unicode.IsUpper(letter) && i > 0 && !unicode.IsUpper(rune(name[i-1])) {
			snake.WriteByte('_')
		}
		snake.WriteRune(unicode.ToLower(letter))
	}
	one := snake.String()
	switch {
	case strings.HasSuffix(one, "y") && !strings.HasSuffix(one, "ay") && !strings.HasSuffix(one, "ey") && !strings.HasSuffix(one, "oy"):
		return one[:len(one)-1] + "ies"
	case strings.HasSuffix(one, "s"), strings.HasSuffix(one, "x"), strings.HasSuffix(one, "ch"), strings.HasSuffix(one, "sh"):
		return one + "es"
	}
	return one + "s"
}
