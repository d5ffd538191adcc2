package program

import (
	"go/ast"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/internal/design/syntax"
)

var (
	update = regexp.MustCompile("(?is)\\bupdate\\s+(?:only\\s+)?([\\w.\"`\\[\\]]+)[^;]*?\\bset\\b([^;]*?)(?:\\bwhere\\b|;|$)")
	upsert = regexp.MustCompile(`(?is)\binto\s+` + sqlName + `[^;]*?\b(?:do\s+update\s+set|duplicate\s+key\s+update)\b([^;]*?)(?:\bwhere\b|;|$)`)
	// counted is a column that is set to something made of a column, which is the same one in balance = balance - 1.
	counted = regexp.MustCompile("(?i)([\\w\"`]+)\\s*=\\s*\\(?\\s*(?:coalesce\\s*\\(\\s*)?(?:\\w+\\.)?([\\w\"`]+)\\s*(?:,\\s*\\w+\\s*\\)\\s*)?(?:[-+*/]|\\|\\|)")
	// begins is the column that an expression for GORM is made of.
	begins = regexp.MustCompile(`^\s*(\w+)\s*[-+*/]`)
)

// change notes a column whose new value depends on the old one: it is another one after a second run. What sets
// a value, or removes a row, may run as often as it likes.
func (e *effect) change(table, column string, at ast.Node, r *reader) {
	table = signs.ReplaceAllString(table, "")
	one := fact(table[strings.LastIndexByte(table, '.')+1:]+"."+column, r.at(at))
	for _, known := range e.changes {
		if known.Is == one.Is {
			return
		}
	}
	e.changes = append(e.changes, one)
}

// changed finds such columns in a statement.
func (w *walk) changed(text string, at ast.Node) {
	for _, found := range append(update.FindAllStringSubmatch(text, -1), upsert.FindAllStringSubmatch(text, -1)...) {
		for _, set := range counted.FindAllStringSubmatch(found[2], -1) {
			if column := signs.ReplaceAllString(set[1], ""); strings.EqualFold(column, signs.ReplaceAllString(set[2], "")) {
				w.change(found[1], column, at, w.reader)
			}
		}
	}
}

// counts finds such columns in an update by GORM: db.Model(&account).Update("balance", gorm.Expr("balance - ?", 5)).
func (w *walk) counts(call *ast.CallExpr, in *syntax.Frame) {
	if from, name := w.Outside(call.Fun); from != "gorm.io/gorm" || name != "Expr" || len(call.Args) == 0 {
		return
	}
	column := begins.FindStringSubmatch(w.text(syntax.Value{Expr: call.Args[0], In: in}))
	if column == nil {
		return
	}
	table := "a table"
	for on := w.Above(call); on != nil; on = w.Above(on) {
		if model := modelOf(on); model != nil {
			if known := w.tableOf(w.Type(model)); known != "" {
				table = known
			}
			break
		}
	}
	w.change(table, column[1], call, w.reader)
}

// modelOf is what the call of Model before a call is given: the account of db.Model(&account).Where(…).Update(…).
func modelOf(node ast.Node) ast.Expr {
	call, is := node.(*ast.CallExpr)
	for is {
		if syntax.Method(call) == "Model" && len(call.Args) == 1 {
			return call.Args[0]
		}
		before, chained := call.Fun.(*ast.SelectorExpr)
		if !chained {
			return nil
		}
		call, is = before.X.(*ast.CallExpr)
	}
	return nil
}

// builders make statements that are not written in SQL.
var builders = []string{"github.com/Masterminds/squirrel", "github.com/doug-martin/goqu", "github.com/huandu/go-sqlbuilder"}

// built finds inserts of a builder: sq.Insert("orders").
func (w *walk) built(call *ast.CallExpr, in *syntax.Frame) {
	method := syntax.Method(call)
	if method != "Insert" && method != "InsertInto" || len(call.Args) == 0 {
		return
	}
	from, _ := w.Outside(call.Fun)
	for _, module := range builders {
		if syntax.Within(from, module) || from == "" && w.chained(call.Fun.(*ast.SelectorExpr).X, in, module) {
			if table := w.text(syntax.Value{Expr: call.Args[0], In: in}); table != "" {
				w.mapped(table[strings.LastIndexByte(table, '.')+1:], call)
			}
		}
	}
}
