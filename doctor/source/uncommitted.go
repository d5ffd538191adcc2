package source

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

// Code that shares memory around its statements takes them for committed when they return. In a handler they are not.

var (
	lockRule = doctor.Finding{
		Rule: "lock-in-handler", Severity: doctor.Risky,
		Means:  "A handler holds a mutex around calls to the database",
		Hurts:  "The mutex is released before the claim's COMMIT, so its next holder reads the old row, and an update is lost",
		Remedy: "In place of the mutex, read the row with SELECT … FOR UPDATE. The consumer's Isolation helps only if nothing but its handlers writes the row. Ignore this for leased and unprotected handlers",
	}
	cacheRule = doctor.Finding{
		Rule: "cache-in-handler", Severity: doctor.Risky,
		Means:  "A handler fills a cache after it has written to the database",
		Hurts:  "A rollback removes the row, but the cache keeps its ID, so later messages fail or skip their writes",
		Remedy: "Cache only what was committed before the handler began. Ignore this for leased and unprotected handlers",
	}

	runsSQL   = regexp.MustCompile(`^((Named|Must)?(Exec|Query)(Row)?x?|(Get|Select)Context|BeginTxx?|SendBatch|CopyFrom)(Context)?$`)
	onlyReads = regexp.MustCompile(`^(All|Begin.*|Count|Exists?|Find|First|Get|Last|Only|Pluck|Take)(ID)?X?$`)
	writesSQL = regexp.MustCompile(`(?i)\b(insert|merge|delete|set)\b`)
	isCache   = regexp.MustCompile(`(?i)(cache|lru).*\.(Add|Set|Put)\w*$|\.(LoadOr)?Store$`)
)

// reaches reports whether node, or a function that it calls, has a call to the database that fits.
func (p program) reaches(node ast.Node, in *syntax.Frame, fits func(*ast.CallExpr, *syntax.Frame) bool, seen map[ast.Node]bool) bool {
	p.joins = false
	return syntax.Some(node, func(node ast.Node) bool {
		call, is := node.(*ast.CallExpr)
		if !is {
			return false
		}
		called, method := p.Enter(call, in), syntax.Method(call)
		if len(called) == 0 {
			ofGORM := slices.Contains(runsOfGORM, method) && slices.Contains(chain(call), "WithContext")
			return (runsSQL.MatchString(method) && len(call.Args) > 1 || ofGORM || p.usesPool(call, in)) && (fits == nil || fits(call, in))
		}
		return slices.ContainsFunc(called, func(one syntax.Function) bool {
			again := seen[one.Node]
			seen[one.Node] = true
			return !again && p.reaches(one.Body(), one.In, fits, seen)
		})
	})
}

// findLocks looks at the statements of a block that follow a Lock, up to its Unlock.
func (p program) findLocks(node ast.Node, of syntax.Function) {
	var list []ast.Stmt
	switch block := node.(type) {
	case *ast.BlockStmt:
		list = block.List
	case *ast.CaseClause:
		list = block.Body
	}
	var held *ast.CallExpr
	for _, statement := range list {
		_, deferred := statement.(*ast.DeferStmt)
		own, queries := callsOf(statement), func() bool { return p.reaches(statement, of.In, nil, map[ast.Node]bool{}) }
		switch at := slices.IndexFunc(own, func(call *ast.CallExpr) bool { return p.locks(call, of.In) }); {
		case at >= 0 && !queries(): // the database holds its own locks until COMMIT
			held = own[at]
		case held == nil, deferred:
		case queries():
			p.find(lockRule)(held, "%s, in a handler or a function that it calls", types.ExprString(held.Fun))
		case calls(statement, "Unlock") && !syntax.Some(statement, isReturn):
			held = nil
		}
	}
}

// locks reports whether a call is Lock, or is of a function that returns with the lock.
func (p program) locks(call *ast.CallExpr, in *syntax.Frame) bool {
	return syntax.Method(call) == "Lock" || slices.ContainsFunc(p.Enter(call, in), func(one syntax.Function) bool {
		list := one.Body().List
		return len(list) > 1 && calls(list[len(list)-2], "Lock") && !calls(list[len(list)-2], "Unlock") && isReturn(list[len(list)-1])
	})
}

func isReturn(node ast.Node) bool {
	_, is := node.(*ast.ReturnStmt)
	return is
}

// calls reports whether node calls a method or a variable of that name, in any letter case.
func calls(node ast.Node, name string) bool {
	return syntax.Some(node, func(node ast.Node) bool {
		call, is := node.(*ast.CallExpr)
		return is && strings.HasSuffix(strings.ToLower("."+types.ExprString(call.Fun)), strings.ToLower("."+name))
	})
}

// findCache reports a node that fills a cache, if its function may have written to the database before.
func (p program) findCache(node ast.Node, of syntax.Function) {
	const depth = 2 // of the methods of a cache that is the program's own
	if p.fills(node, of, depth) && syntax.Some(of.Body(), func(before ast.Node) bool {
		_, is := before.(*ast.CallExpr)
		return is && before.End() <= node.End() && before != node && p.reaches(before, of.In, p.mayWrite, map[ast.Node]bool{})
	}) {
		p.find(cacheRule)(node, "in a handler or a function that it calls")
	}
}

// fills reports whether node puts a value under a key into something that outlives its function.
func (p program) fills(node ast.Node, of syntax.Function, depth int) bool {
	switch node := node.(type) {
	case *ast.AssignStmt:
		entry, is := node.Lhs[0].(*ast.IndexExpr)
		return is && node.Tok == token.ASSIGN && p.outlives(entry.X, of)
	case *ast.CallExpr:
		if len(node.Args) < 2 || !p.outlives(node.Fun, of) {
			return false
		}
		called := p.Enter(node, of.In)
		return len(called) == 0 && isCache.MatchString(types.ExprString(node.Fun)) || depth > 0 && slices.ContainsFunc(called, func(one syntax.Function) bool {
			return syntax.Some(one.Body(), func(below ast.Node) bool { return p.fills(below, one, depth-1) })
		}) && !p.reaches(node, of.In, nil, map[ast.Node]bool{})
	}
	return false
}

// outlives reports whether a selector begins with the receiver, or with a name from outside the function.
func (p program) outlives(named ast.Expr, of syntax.Function) bool {
	if field, is := named.(*ast.SelectorExpr); is {
		return p.outlives(field.X, of)
	}
	from := of.Node.Pos()
	if method, is := of.Node.(*ast.FuncDecl); is {
		from = method.Name.End()
	}
	root, is := p.Identity(syntax.Value{Expr: named}).(types.Object)
	return is && (root.Pos() < from || root.Pos() > of.Node.End())
}

// mayWrite is false for a call to the database whose method or constant statement only reads.
func (p program) mayWrite(call *ast.CallExpr, in *syntax.Frame) bool {
	for _, argument := range call.Args[:min(2, len(call.Args))] {
		if text := p.Text(syntax.Value{Expr: argument, In: in}); text != "" && runsSQL.MatchString(syntax.Method(call)) {
			return writesSQL.MatchString(text)
		}
	}
	return !onlyReads.MatchString(syntax.Method(call))
}
