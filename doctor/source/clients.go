package source

import (
	"go/ast"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/internal/design/syntax"
)

// client describes a database library's handle on a connection pool.
type client struct {
	module string
	kind   string   // its type, behind a pointer
	opens  []string // functions that return one
	runs   []string // methods that reach the database
	// chained is set if those methods may follow others, as in db.Model(order).Update("paid", true).
	chained bool
	// either is set if transactions have the same type. A value is then a pool only if created outside a handler.
	either bool
	// joins is the method that binds a call chain to a transaction.
	joins string
	// takesContext is set if it is on database/sql, and those methods always take a context.
	takesContext bool
}

var (
	runsOfSQL = []string{"Begin", "BeginTx", "Conn", "Exec", "ExecContext", "Query", "QueryContext", "QueryRow", "QueryRowContext"}

	runsOfGORM = []string{
		"AutoMigrate", "Begin", "Connection", "Count", "Create", "CreateInBatches", "Delete", "Exec", "Find", "FindInBatches", "First", "FirstOrCreate",
		"FirstOrInit", "Last", "Pluck", "Row", "Rows", "Save", "Scan", "Take", "Transaction", "Update", "UpdateColumn", "UpdateColumns", "Updates",
	}
	runsOfSQLX = slices.Concat(runsOfSQL, []string{
		"Beginx", "BeginTxx", "Connx", "Get", "GetContext", "MustBegin", "MustBeginTx", "MustExec", "MustExecContext", "NamedExec", "NamedExecContext",
		"NamedQuery", "NamedQueryContext", "QueryRowx", "QueryRowxContext", "Queryx", "QueryxContext", "Select", "SelectContext",
	})
	runsOfEnt = []string{
		"All", "AllX", "Count", "CountX", "Exec", "ExecX", "Exist", "ExistX", "First", "FirstID", "FirstIDX", "FirstX", "Get", "GetX", "IDs", "IDsX",
		"Only", "OnlyID", "OnlyIDX", "OnlyX", "Save", "SaveX", "Scan", "ScanX", "Tx", "BeginTx",
	}
)

var clients = []client{
	{
		module: "github.com/jackc/pgx/v5/pgxpool", kind: "Pool", opens: []string{"New", "New2", "NewWithConfig"},
		runs: []string{"Acquire", "AcquireFunc", "Begin", "BeginTx", "CopyFrom", "Exec", "Query", "QueryRow", "SendBatch"},
	},
	{module: "database/sql", kind: "DB", opens: []string{"Open", "OpenDB"}, runs: runsOfSQL},
	{module: "github.com/jackc/pgx/v5/stdlib", opens: []string{"OpenDB", "OpenDB2", "OpenDBFromPool"}, runs: runsOfSQL},
	{
		module: "github.com/jmoiron/sqlx", kind: "DB", runs: runsOfSQLX,
		opens: []string{"Connect", "ConnectContext", "MustConnect", "MustOpen", "NewDb", "Open"},
	},
	{
		module: "github.com/uptrace/bun", kind: "DB", opens: []string{"NewDB"}, chained: true, joins: "Conn", takesContext: true,
		runs: slices.Concat(runsOfSQL, []string{"Count", "Exists", "RunInTx", "Scan", "ScanAndCount"}),
	},
	{module: "gorm.io/gorm", kind: "DB", opens: []string{"Open"}, runs: runsOfGORM, chained: true, either: true},
	{module: ".../ent", kind: "Client", opens: []string{"NewClient", "Open"}, runs: runsOfEnt, chained: true, either: true, takesContext: true}, // generated per program
}

// reaches reports whether this chain of method calls uses the client's pool.
func (c client) reaches(methods []string, programJoins bool) bool {
	last := len(methods) - 1
	if programJoins && c.canJoin(methods) {
		return false
	}
	return last >= 0 && (last == 0 || c.chained) && slices.Contains(c.runs, methods[last]) && !(c.joins != "" && slices.Contains(methods, c.joins))
}

// callsJoined reports whether node asks a store for the handle that joins a handler's transaction.
func (f file) callsJoined(node ast.Node) bool {
	call, is := node.(*ast.CallExpr)
	return is && syntax.Method(call) == "Joined" && len(call.Args) == 0 && f.Imported(oncebox+"/store/postgres")
}

// canJoin reports whether that handle would take this chain of method calls into the transaction: it is of database/sql, and has a context.
func (c client) canJoin(methods []string) bool {
	hasContext := func(name string) bool {
		return strings.HasSuffix(name, "Context") || strings.HasPrefix(strings.TrimPrefix(name, "Must"), "Begin") || strings.HasPrefix(name, "Conn")
	}
	return c.takesContext || c.kind != "Pool" && slices.ContainsFunc(methods, hasContext)
}

// pool is a named client.
type pool struct {
	client
	name string
}

// pools returns the pools that node declares.
func (f file) pools(node ast.Node) (found []pool) {
	names := declared(node)
	var kind, made ast.Expr
	switch declaration := node.(type) {
	case *ast.AssignStmt:
		made = declaration.Rhs[0]
	case *ast.Field:
		kind = declaration.Type
	case *ast.ValueSpec:
		if kind = declaration.Type; len(declaration.Values) > 0 {
			made = declaration.Values[0]
		}
	}
	if made != nil {
		names = names[:min(1, len(names))] // the second result is the error
	}
	for _, one := range clients {
		pointer, is := kind.(*ast.StarExpr)
		if is && one.kind != "" && f.Named(pointer.X, one.module) == one.kind || slices.Contains(one.opens, f.Called(made, one.module)) {
			for _, name := range names {
				found = append(found, pool{one, name})
			}
		}
	}
	return found
}

// likely narrows named to the clients that the file imports, if any. One name can have several types in a folder.
func (f file) likely(named []client) []client {
	imported := slices.DeleteFunc(slices.Clone(named), func(one client) bool { return !f.Imported(one.module) })
	if len(imported) > 0 {
		return imported
	}
	return named
}

// chain returns the names in a call: s, db, Model, Update for s.db.Model(order).Update("paid", true).
func chain(call ast.Expr) (names []string) {
	for {
		switch part := call.(type) {
		case *ast.CallExpr:
			call = part.Fun
		case *ast.SelectorExpr:
			names, call = append(names, part.Sel.Name), part.X
		case *ast.Ident:
			names = append(names, part.Name)
			slices.Reverse(names)
			return names
		default:
			return nil
		}
	}
}
