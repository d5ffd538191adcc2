package program

import (
	"go/ast"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/design/syntax"
)

// findSurroundings looks at what a program is built of, and what runs beside its handlers.
func (r *reader) findSurroundings() {
	r.imports()
	r.each(func(in *syntax.Package, node ast.Node) {
		call, is := node.(*ast.CallExpr)
		if !is || r.idle[in] {
			return
		}
		switch from, name := r.Outside(call.Fun); {
		case from == inConsumer && name == "NewSweeper":
			if !r.facts.Sweeps.Known() {
				r.facts.Sweeps = fact("sweeper", r.at(call))
			}
		case from == oncebox+"/outbox" && name == "NewRelay" && len(call.Args) == 3:
			r.relay(call)
		case from == oncebox && name == "New" && len(call.Args) == 2:
			r.service(call)
		}
	})
}

// relay reads where an outbox is published to. It is empty when only the running program knows.
func (r *reader) relay(call *ast.CallExpr) {
	to := ""
	for _, from := range r.madeBy(syntax.Value{Expr: call.Args[1]}) {
		sink, is := strings.CutPrefix(from, oncebox+"/outbox/sink/")
		if from == inConsumer+"/sqs" {
			sink, is = "sqs", true
		}
		if is && to != "" && to != sink {
			to = ""
			break
		}
		if is {
			to = sink
		}
	}
	r.relays(to, call)
}

// relays notes that a call makes a relay to a sink.
func (r *reader) relays(to string, call *ast.CallExpr) {
	for i, one := range r.facts.Relays {
		if one.Is == to {
			r.facts.Relays[i].From = append(one.From, r.at(call))
			return
		}
	}
	r.facts.Relays = append(r.facts.Relays, fact(to, r.at(call)))
}

// built are what a system may be built of, by the packages that it imports.
var built = []struct{ module, framework, database string }{
	{watermill, "Watermill", ""},
	{"github.com/jackc/pgx", "", "PostgreSQL"}, {"github.com/lib/pq", "", "PostgreSQL"}, {oncebox + "/store/postgres", "", "PostgreSQL"},
	{"gorm.io/driver/postgres", "", "PostgreSQL"}, {"github.com/uptrace/bun/driver/pgdriver", "", "PostgreSQL"},
	{"github.com/go-sql-driver/mysql", "", "MySQL"}, {"gorm.io/driver/mysql", "", "MySQL"},
}

func (r *reader) imports() {
	seen := make(map[string]bool)
	for _, in := range r.Packages {
		if !in.Asked || r.idle[in] {
			continue
		}
		for _, f := range in.Files {
			if !r.facts.Language.Known() {
				r.facts.Language = fact("Go", r.at(f))
			}
			for _, one := range f.File.Imports {
				from, err := strconv.Unquote(one.Path.Value)
				if first, _, _ := strings.Cut(from, "/"); err != nil || seen[from] || !strings.Contains(first, ".") || r.Own(from) {
					continue
				}
				seen[from] = true
				r.facts.Imports = append(r.facts.Imports, fact(from, r.at(one)))
				for _, part := range built {
					if !syntax.Within(from, part.module) {
						continue
					}
					if part.framework != "" && !r.facts.Framework.Known() {
						r.facts.Framework = fact(part.framework, r.at(one))
					}
					if part.database != "" && !r.facts.Database.Known() {
						r.facts.Database = fact(part.database, r.at(one))
					}
				}
			}
		}
	}
}
