package program

import (
	"go/ast"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	inMongo     = oncebox + "/store/mongodb"
	mongoDriver = "go.mongodb.org/mongo-driver"
)

// givesContext notes that the first parameter of a handler, a context or a message, has the transaction of its claim.
func (r *reader) givesContext(handler syntax.Value) {
	for _, one := range r.Functions(handler) {
		if first := r.Parameter(one, 0); first != nil {
			r.contexts[first] = true
		}
	}
}

// mongoWrites are the driver's methods that may change documents.
var mongoWrites = []string{
	"InsertOne", "InsertMany", "UpdateOne", "UpdateMany", "UpdateByID", "ReplaceOne", "DeleteOne", "DeleteMany",
	"FindOneAndUpdate", "FindOneAndReplace", "FindOneAndDelete", "BulkWrite", "RunCommand",
}

// documents finds the writes of MongoDB's driver. Their context decides how they commit, and not their database.
func (w *walk) documents(call *ast.CallExpr, in *syntax.Frame) {
	if len(call.Args) == 0 || len(w.Enter(call, in)) > 0 {
		return
	}
	method := syntax.Method(call)
	if !slices.Contains(mongoWrites, method) {
		writable := func(arg ast.Expr) bool { return w.isTx(arg) || w.collection(syntax.Value{Expr: arg, In: in}) != "" }
		if slices.ContainsFunc(call.Args, writable) && w.ofService(call, "PublishTx") == "" { // another module may write
			w.commits = append(w.commits, fact(design.Unfollowed, w.at(call)))
		}
		return
	}
	on, how := call.Fun.(*ast.SelectorExpr).X, design.Unfollowed
	if w.chained(on, in, mongoDriver) {
		how = w.session(syntax.Value{Expr: call.Args[0], In: in})
	}
	w.commits = append(w.commits, fact(how, w.at(call)))
	if name := w.collection(syntax.Value{Expr: on, In: in}); name != "" && strings.HasPrefix(method, "Insert") {
		w.write(fact(design.Write{Table: name, Inserts: "document", Tx: how == design.WithClaim}, w.at(call)))
	} else {
		w.otherWrites = true
	}
}

// collection is the name of a collection; empty if only the running program knows it.
func (r *reader) collection(of syntax.Value) string {
	one, _ := r.made(of)
	if call, is := one.Expr.(*ast.CallExpr); is && syntax.Method(call) == "Collection" && len(call.Args) > 0 {
		return r.whole(syntax.Value{Expr: call.Args[0], In: one.In})
	}
	return ""
}

// session says how the writes commit that are given a context. All that it may come from must agree.
func (r *reader) session(ctx syntax.Value) design.Commit {
	found := make(map[design.Commit]bool)
	r.sessions(ctx, found)
	for how := range found {
		if len(found) == 1 {
			return how
		}
	}
	return design.Unfollowed
}

// sessions adds to found how writes commit for each origin of a context.
func (r *reader) sessions(ctx syntax.Value, found map[design.Commit]bool) {
	if r.contexts[r.Identity(ctx)] { // it is not among its origins if it is assigned to
		found[design.WithClaim] = true
	}
	for _, one := range r.Origins(ctx) {
		call, is := one.Expr.(*ast.CallExpr)
		if !is {
			how := design.Unfollowed
			if r.contexts[r.Identity(one)] {
				how = design.WithClaim
			}
			found[how] = true
			continue
		}
		var parent ast.Expr
		switch from, name := r.Outside(call.Fun); {
		case from == "context" && (name == "Background" || name == "TODO"), from == inMongo && name == "Outside":
			found[design.OtherContext] = true
		case (from == "context" || from == inMongo) && strings.HasPrefix(name, "With") && len(call.Args) > 0,
			from == oncebox && name == "ContextOf" && len(call.Args) > 0:
			parent = call.Args[0]
		case from == "" && syntax.Method(call) == "Context": // of a message
			parent = call.Fun.(*ast.SelectorExpr).X
		default:
			found[design.Unfollowed] = true
		}
		if parent != nil {
			r.descend(step{"context", call}, func() { r.sessions(syntax.Value{Expr: parent, In: one.In}, found) })
		}
	}
}
