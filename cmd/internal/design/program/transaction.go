package program

import (
	"go/ast"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// inPostgres is the package whose transactions are those of claims.
const inPostgres = oncebox + "/store/postgres"

// writing matches the statements that change rows.
var writing = regexp.MustCompile(`(?is)\b(insert\s+(or\s+\w+\s+|ignore\s+)?into|delete\s+from|merge\s+into)\s|\bupdate\s+(only\s+)?\S+\s+((as\s+)?\w+\s+)?set\s+\S+.*=`)

// commit sums up how the writes of a handler commit: the worst of its statements decides. It is unknown if the handler
// neither writes nor takes a transaction.
func (e *effect) commit() (found design.Fact[design.Commit]) {
	for _, how := range []design.Commit{design.Apart, design.OtherContext, design.ByClient, design.Unfollowed, design.NoTransaction, design.WithClaim, design.WithOffset} {
		for _, one := range e.commits {
			if one.Is == how && !slices.Contains(found.From, one.From[0]) {
				found.Is, found.From = how, append(found.From, one.From...)
			}
		}
		if found.Known() {
			break
		}
	}
	return found
}

// takes notes that a handler uses the transaction of its claim.
func (w *walk) takes(call *ast.CallExpr) {
	given := slices.ContainsFunc(call.Args, w.isTx)
	if method, is := call.Fun.(*ast.SelectorExpr); is {
		given = given || w.isTx(method.X)
	}
	if from, name := w.Outside(call.Fun); given || from == inPostgres && (name == "TxFrom" || name == "SQLTxFrom" || name == "Queue") {
		w.commits = append(w.commits, fact(design.WithClaim, w.at(call)))
	}
}

// isTx reports whether an expression is the parameter in which a service gives a handler its transaction.
func (r *reader) isTx(named ast.Expr) bool { return r.txs[r.Identity(syntax.Value{Expr: named})] }

// runBy follows the text of a statement to the transaction or pool that runs it.
func (w *walk) runBy(statement ast.Node, in *syntax.Frame) design.Commit {
	const deepest = 6
	for range deepest {
		call, place := w.argument(statement)
		if call == nil {
			break
		}
		from, name := w.Outside(call.Fun)
		switch {
		case from == inPostgres && name == "Queue":
			return design.WithClaim
		case from == "fmt" || from == "strings" || syntax.Method(call) == "Rebind":
			statement = call
			continue
		}
		if use, within := w.handedOn(call, place, in); use != nil {
			statement, in = use, within
			continue
		}
		handles := call.Args[:place] // as in sqlx.NamedExecContext(ctx, tx, …)
		if method, is := call.Fun.(*ast.SelectorExpr); is && from == "" {
			handles = []ast.Expr{method.X}
		}
		for _, one := range handles {
			if how := w.handle(syntax.Value{Expr: one, In: in}, 0); how != design.Unfollowed {
				return how
			}
		}
		break
	}
	return design.Unfollowed
}

// argument is the call that a node is an argument of, or a part of one, also by way of a variable.
func (w *walk) argument(node ast.Node) (call *ast.CallExpr, place int) {
	for at := node; at != nil; at = w.Above(at) {
		var variable ast.Expr
		switch above := w.Above(at).(type) {
		case *ast.CallExpr:
			if place = slices.IndexFunc(above.Args, func(arg ast.Expr) bool { return arg == at }); place >= 0 {
				return above, place
			}
			continue
		case *ast.AssignStmt:
			variable = above.Lhs[0]
		case *ast.ValueSpec:
			variable = above.Names[0]
		case ast.Stmt:
			return nil, 0
		default:
			continue
		}
		if use := w.passed(w.Identity(syntax.Value{Expr: variable}), w.Around(at), at); use != nil {
			return w.argument(use)
		}
		break
	}
	return nil, 0
}

// passed is the first place after a node where a function gives a variable to a call.
func (w *walk) passed(variable any, function, after ast.Node) (use ast.Node) {
	if function == nil || variable == nil {
		return nil
	}
	syntax.Each(function, func(node ast.Node) {
		if call, is := node.(*ast.CallExpr); is && use == nil && call.Pos() > after.Pos() {
			for _, arg := range call.Args {
				if w.Identity(syntax.Value{Expr: arg}) == variable {
					use = arg
				}
			}
		}
	})
	return use
}

// handedOn is where a function of the program uses an argument in a call.
func (w *walk) handedOn(call *ast.CallExpr, place int, in *syntax.Frame) (use ast.Node, within *syntax.Frame) {
	for _, called := range w.Enter(call, in) {
		if use := w.passed(w.Parameter(called, place), called.Node, called.Node); use != nil {
			return use, called.In
		}
	}
	return nil, nil
}

// pools are the types of connection pools, and the prefixes of the functions that open one, by package.
var pools = map[string][]string{
	"github.com/jackc/pgx/v5/pgxpool": {"Pool", "New"}, "github.com/jackc/pgx/v5/stdlib": {"OpenDB"},
	"database/sql": {"DB", "Open"}, "github.com/jmoiron/sqlx": {"DB", "Open", "Connect", "Must", "NewDb"},
}

func isPool(from, name string) bool {
	return slices.ContainsFunc(pools[from], func(begins string) bool { return strings.HasPrefix(name, begins) })
}

// handle says how the statements commit that are run on a value. One that is a pool only if there is no transaction
// counts as that transaction.
func (w *walk) handle(of syntax.Value, depth int) design.Commit {
	const deepest = 4
	if w.isTx(of.Expr) {
		return design.WithClaim
	}
	if isPool(w.Kind(of.Expr)) {
		return design.Apart
	}
	found := make(map[design.Commit]bool)
	for _, one := range w.Origins(of) {
		how := design.Unfollowed
		switch made := one.Expr.(type) {
		case *ast.CallExpr:
			from, name := w.Outside(made.Fun)
			method, is := made.Fun.(*ast.SelectorExpr)
			switch {
			case from == inPostgres && (name == "TxFrom" || name == "SQLTxFrom"):
				how = design.WithClaim
			case syntax.Within(from, watermill+"-sql") && name == "TxFromContext":
				how = design.WithOffset
			case isPool(from, name):
				how = design.Apart
			case is && from == "" && depth < deepest: // pool.Begin(ctx)
				how = w.handle(syntax.Value{Expr: method.X, In: one.In}, depth+1)
			}
		case *ast.CompositeLit: // sqlx.Tx{Tx: tx}
			if inner := w.Field(one, "Tx"); len(inner) == 1 && depth < deepest {
				how = w.handle(inner[0], depth+1)
			}
		default:
			if w.isTx(made) {
				how = design.WithClaim
			} else if isPool(w.Kind(made)) {
				how = design.Apart
			}
		}
		found[how] = true
	}
	for _, how := range []design.Commit{design.WithClaim, design.WithOffset, design.Unfollowed, design.Apart} {
		if found[how] {
			return how
		}
	}
	return design.Unfollowed
}
