package program

import (
	"cmp"
	"fmt"
	"go/ast"
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	inRedisStore = oncebox + "/store/redis"
	inDynamo     = oncebox + "/store/dynamodb"
	dynamoSDK    = "github.com/aws/aws-sdk-go-v2/service/dynamodb"
)

// stores are those other than PostgreSQL, by their packages.
var stores = map[string]string{inMongo: design.MongoDB, inRedisStore: design.Redis, inDynamo: design.DynamoDB}

// findStore looks for the stores. Of several, PostgreSQL is described, or else the first.
func (r *reader) findStore() {
	postgres := false
	var made, given []design.Fact[design.Store]
	r.each(func(in *syntax.Package, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || len(call.Args) == 0 || r.idle[in] {
			return
		}
		switch from, name := r.Outside(call.Fun); {
		case from == inPostgres, from == oncebox && (name == "Postgres" || name == "Pool" || name == "SQL"):
			postgres = true
		case stores[from] != "" && (name == "New" || name == "Connect"):
			made = append(made, fact(r.store(stores[from], syntax.Value{Expr: call.Args[len(call.Args)-1]}), r.at(call)))
		case from == oncebox && name == "On", from == inConsumer, from == inConsumer+"/httpguard":
			if store := r.storeOf(syntax.Value{Expr: call.Args[0]}); store != "" {
				given = append(given, fact(design.Store{Name: store}, r.at(call)))
			}
		}
	})
	for _, one := range append(made, given...) {
		switch {
		case !postgres && !r.facts.Store.Known():
			r.facts.Store = one
		case !r.facts.On(one.Is.Name) && !r.facts.OtherStore.Known():
			r.facts.OtherStore = fact(one.Is.Name, one.From...)
		}
	}
	if r.facts.Expires() {
		r.facts.Sweeps = fact("expiry", r.facts.Store.From...)
	} else {
		r.keepsData()
	}
}

// keepsData takes the store for the system's database, unless another was found.
func (r *reader) keepsData() {
	if !r.facts.Database.Known() {
		r.facts.Database = fact(r.facts.Store.Is.Name, r.facts.Store.From...)
	}
}

// storeOf names the store whose package has made a value; empty for PostgreSQL and for none.
func (r *reader) storeOf(value syntax.Value) (name string) {
	for _, from := range r.madeBy(value) {
		name = cmp.Or(name, stores[from])
	}
	return name
}

// store reads a store's configuration. A test in cmd/test/design holds the defaults to those of the stores.
func (r *reader) store(name string, config syntax.Value) design.Store {
	const day = 24 * time.Hour
	store := design.Store{Name: name}
	switch name {
	case design.Redis:
		store.Place, store.Keeps = r.place(config, "Prefix"), r.keeps(config)
		store.Grace = r.length(config, "Grace", known(7*day, ""))
	case design.DynamoDB:
		store.Place, store.Grace = r.place(config, "Table"), r.length(config, "Grace", known(30*day, ""))
		store.SkewBuffer = r.length(config, "SkewBuffer", known(5*time.Second, ""))
		switch is, at := r.option(config, "OnlyWriter"); is {
		case "":
			store.OnlyWriter = known(false, "")
		case "true", "false":
			store.OnlyWriter = fact(is == "true", at)
		}
	}
	return store
}

func (r *reader) place(config syntax.Value, name string) design.Fact[string] {
	if r.unset(config, name) {
		return known("oncebox", "")
	}
	if value, set := r.set(config, name); set && r.whole(value) != "" {
		return fact(r.whole(value), r.at(value.Expr))
	}
	return design.Fact[string]{}
}

func (r *reader) keeps(config syntax.Value) design.Fact[string] {
	value, set := r.set(config, "Keeps")
	if !set {
		return design.Fact[string]{}
	}
	one, is := r.made(value)
	if !is {
		return design.Fact[string]{}
	}
	named, suffix := one.Expr, ""
	if call, is := named.(*ast.CallExpr); is && len(call.Args) == 1 {
		named, suffix = call.Fun, "(n)"
		if replicas, is := r.number(syntax.Value{Expr: call.Args[0], In: one.In}); is {
			suffix = fmt.Sprintf("(%d)", replicas)
		}
	}
	if from, name := r.Outside(named); from == inRedisStore {
		return fact(name+suffix, r.at(value.Expr))
	}
	return design.Fact[string]{}
}

// onBackend reports whether a service gets its store from oncebox.On.
func (r *reader) onBackend(service *ast.CallExpr) bool {
	return slices.ContainsFunc(r.Origins(syntax.Value{Expr: service.Args[0]}), func(one syntax.Value) bool {
		call, is := one.Expr.(*ast.CallExpr)
		if !is {
			return false
		}
		from, name := r.Outside(call.Fun)
		return from == oncebox && name == "On"
	})
}

// dynamoWrites are the client's methods that may change items.
var dynamoWrites = []string{"PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem", "TransactWriteItems"}

// items finds the writes on DynamoDB: those that are added to a transaction, and those that the client sends.
func (w *walk) items(call *ast.CallExpr, in *syntax.Frame) {
	method, is := call.Fun.(*ast.SelectorExpr)
	if !is || len(call.Args) == 0 || len(w.Enter(call, in)) > 0 {
		return
	}
	from, _ := w.Outside(method)
	ours := from == inDynamo || w.isTx(method.X) || w.chained(method.X, in, inDynamo)
	writable := func(arg ast.Expr) bool {
		from, kind := w.Kind(arg)
		return w.isTx(arg) || from == dynamoSDK && kind == "Client"
	}
	switch name := method.Sel.Name; {
	case ours && (name == "Add" || name == "AddSeen"):
		w.commits = append(w.commits, fact(design.WithClaim, w.at(call)))
		actions := call.Args
		if from == inDynamo { // after the context
			actions = actions[1:]
		}
		for _, one := range actions {
			w.put(call, w.Field(syntax.Value{Expr: one, In: in}, "Put"), true)
		}
	case ours && name == "Transact": // what is added there commits by itself
		w.commits = append(w.commits, fact(design.Unfollowed, w.at(call)))
	case slices.Contains(dynamoWrites, name):
		how, puts := design.Unfollowed, []syntax.Value(nil)
		if w.chained(method.X, in, dynamoSDK) {
			how = design.ByClient
		}
		if name == "PutItem" && len(call.Args) > 1 {
			puts = append(puts, syntax.Value{Expr: call.Args[1], In: in})
		}
		w.commits = append(w.commits, fact(how, w.at(call)))
		w.put(call, puts, false)
	case slices.ContainsFunc(call.Args, writable) && from != dynamoSDK && w.ofService(call, "PublishTx") == "": // another module may write
		w.commits = append(w.commits, fact(design.Unfollowed, w.at(call)))
	}
}

// put notes the table of a Put, or a write of another kind.
func (w *walk) put(call *ast.CallExpr, puts []syntax.Value, tx bool) {
	var names []syntax.Value
	for _, one := range puts {
		names = append(names, w.Field(one, "TableName")...)
	}
	if len(names) == 1 {
		if pointer, is := names[0].Expr.(*ast.CallExpr); is && len(pointer.Args) == 1 {
			if from, name := w.Outside(pointer.Fun); from == "github.com/aws/aws-sdk-go-v2/aws" && name == "String" {
				names[0].Expr = pointer.Args[0]
			}
		}
		if table := w.whole(names[0]); table != "" {
			w.write(fact(design.Write{Table: table, Inserts: design.Item, Tx: tx}, w.at(call)))
			return
		}
	}
	w.otherWrites = true
}
