package source

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

var poolRule = doctor.Finding{
	Rule: "pool-in-handler", Severity: doctor.Risky,
	Means:  "A handler uses a pool instead of its claim's transaction",
	Hurts:  "Its writes commit without the claim, so a redelivery repeats them. It deadlocks when handlers hold all connections",
	Remedy: "Write through postgres.TxFrom (or SQLTxFrom), or pass the context to a handle of SQLStore.Joined; postgres.GuardPool catches this mistake in tests. Leased and unprotected handlers may use the pool: ignore this for them",
}

func handlerChecks() []check {
	return []check{{poolRule, poolInHandler}, {rule: lockRule}, {rule: cacheRule}}
}

// takesMessage reports whether a function has a message of Watermill as a parameter.
func (f file) takesMessage(function *ast.FuncType) bool {
	return syntax.Some(function.Params, func(node ast.Node) bool { return f.Named(node, watermill+"/message") == "Message" })
}

// handles returns the handlers that node is, or is given as literals. A handler is a function that takes a message or gets the
// claim's transaction. The body includes nested functions, but they do not make the outer function a handler, since
// main may define its handlers inline.
func (f file) handles(node ast.Node) (all []*ast.FuncLit) {
	var found *ast.FuncLit
	switch function := node.(type) {
	case *ast.FuncDecl:
		found = &ast.FuncLit{Type: function.Type, Body: function.Body}
	case *ast.FuncLit:
		found = function
	case *ast.CallExpr:
		handlers, sure := f.given(function)
		for _, one := range handlers {
			if given, is := one.(*ast.FuncLit); is && (sure || transactional(given)) {
				all = append(all, given)
			}
		}
	}
	if found != nil && found.Body != nil && (f.takesMessage(found.Type) || f.asksForTx(found.Body)) {
		all = append(all, found)
	}
	return all
}

// inTransaction has the places of the arguments that get a transaction, for each function of a service that takes handlers.
var inTransaction = map[string][]int{
	"Handle": {3}, "HandleAll": {3}, "HandleLeased": {5}, "HandleCommand": {3, 4}, "HandleCommandLeased": {5, 7}, "Step": {1}, "AddJob": {2},
}

// given returns the handlers that are passed to a call such as oncebox.Handle, billing.Do or cqrs.NewEventHandler. sure means that
// they have a transaction, whatever they return.
func (f file) given(call *ast.CallExpr) (handlers []ast.Expr, sure bool) {
	by := call.Fun
	switch generic := by.(type) {
	case *ast.IndexExpr:
		by = generic.X
	case *ast.IndexListExpr:
		by = generic.X
	}
	if places := inTransaction[f.Named(by, oncebox)]; places != nil && len(call.Args) == slices.Max(places)+1 {
		for _, at := range places {
			handlers = append(handlers, call.Args[at])
		}
		return handlers, true
	}
	served := f.Imported(oncebox) && syntax.Method(call) == "Endpoint" && len(call.Args) == 2
	typed := served || strings.HasSuffix(f.Named(by, watermillCQRS), "Handler")
	once := f.Imported(ofConsumer) && slices.Contains([]string{"Deliver", "Do", "RunOnce"}, syntax.Method(call))
	if !typed && !once || len(call.Args) == 0 {
		return nil, false
	}
	return call.Args[len(call.Args)-1:], false
}

// transactional reports whether a function returns only an error, or has the form of an endpoint. A leased handler also
// returns an answer.
func transactional(function ast.Node) bool {
	var kind *ast.FuncType
	switch function := function.(type) {
	case *ast.FuncLit:
		kind = function.Type
	case *ast.FuncDecl:
		kind = function.Type
	default:
		return false
	}
	return kind.Results.NumFields() == 1 || kind.Results.NumFields() == 0 && kind.Params.NumFields() == 3
}

func (f file) asksForTx(body *ast.BlockStmt) (found bool) {
	ast.Inspect(body, func(node ast.Node) bool {
		asked := f.Called(node, oncebox+"/store/postgres")
		found = found || asked == "TxFrom" || asked == "SQLTxFrom"
		_, inner := node.(*ast.FuncLit)
		return !inner
	})
	return found
}

func poolInHandler(in folder, find finder) {
	known := make(map[string][]client) // by the names that the folder has for them
	in.each(func(f file, node ast.Node) {
		for _, one := range f.pools(node) {
			known[one.name] = append(known[one.name], one.client)
		}
	})
	in.each(func(f file, node ast.Node) {
		for _, handler := range f.handles(node) {
			f.findPools(handler, known, in.joins, find)
		}
	})
}

func (f file) findPools(handler *ast.FuncLit, known map[string][]client, joins bool, find finder) {
	own := f.own(handler.Type, handler.Body, known, joins)
	syntax.Each(handler.Body, func(below ast.Node) {
		call, is := below.(*ast.CallExpr)
		if !is {
			return
		}
		names := chain(call)
		for i, name := range names {
			meant := known[name]
			if local, declared := own[name]; declared && i == 0 {
				meant = local
			}
			if slices.ContainsFunc(f.likely(meant), func(one client) bool { return one.reaches(names[i+1:], joins) }) {
				find(below, "%s.%s", name, names[len(names)-1])
				return
			}
		}
	})
}

// own maps the names that a handler declares to the pools that they refer to, if any.
func (f file) own(kind *ast.FuncType, body *ast.BlockStmt, known map[string][]client, joins bool) map[string][]client {
	joined := joins || syntax.Some(body, func(node ast.Node) bool { // GORM in the claim's transaction
		set, is := node.(*ast.SelectorExpr)
		return is && set.Sel.Name == "ConnPool"
	})
	own := make(map[string][]client)
	note := func(node ast.Node) {
		for _, name := range declared(node) {
			own[name] = nil
		}
		for _, one := range f.pools(node) {
			if !one.either {
				own[one.name] = append(own[one.name], one.client)
			}
		}
		if set, is := node.(*ast.AssignStmt); is && !joined { // db := s.db.WithContext(ctx)
			if names := chain(set.Rhs[0]); len(names) > 1 && names[len(names)-1] == "WithContext" {
				for _, name := range declared(node) {
					own[name] = known[names[len(names)-2]]
				}
			}
		}
	}
	syntax.Each(kind.Params, note)
	syntax.Each(body, note)
	return own
}

// declared are the names that a field, a parameter or a variable is declared with.
func declared(node ast.Node) (names []string) {
	var found []*ast.Ident
	switch declaration := node.(type) {
	case *ast.AssignStmt:
		for _, one := range declaration.Lhs {
			if name, is := one.(*ast.Ident); is && declaration.Tok == token.DEFINE {
				found = append(found, name)
			}
		}
	case *ast.Field:
		found = declaration.Names
	case *ast.ValueSpec:
		found = declaration.Names
	}
	for _, one := range found {
		names = append(names, one.Name)
	}
	return names
}
