package unavailable

import (
	"slices"
	"strings"
)

// Waiters is a set of parts that wait for an error to pass, instead of blaming a message or giving up.
type Waiters uint8

// The parts differ in what they can rule out. A missing table stops a topic of a sink, but a handler may have the name
// wrong for one message only. A refused login stops a handler, but a service that starts with it must fail.
const (
	Handler     Waiters = 1 << iota // a handler, on any server that it uses
	Transaction                     // a handler in a transaction of the Postgres store
	Sink                            // all topics of a Watermill publisher
	Topic                           // one of its topics
	Start                           // a service that starts
)

// Code is a kind of error that comes from a server's state, its configuration or another transaction.
type Code struct {
	Prefix string
	Stops  Waiters
	// Cause, unless empty, makes the resend command take a dead letter for the result of an outage. Programs compare it.
	Cause string
}

// Codes are those of one server. An error has every code whose prefix it begins with.
type Codes []Code

// Stop reports whether who waits after an answer of the server.
func (all Codes) Stop(who Waiters, answer string) bool {
	return slices.ContainsFunc(all, func(one Code) bool { return one.Stops&who != 0 && strings.HasPrefix(answer, one.Prefix) })
}

// Postgres has prefixes of SQLSTATEs. See https://www.postgresql.org/docs/current/errcodes-appendix.html
var Postgres = Codes{
	{"08", Handler | Transaction | Sink, "connection to database lost"},
	{"08001", Start, ""},
	{"08006", Start, ""},
	{"25006", Handler | Transaction | Sink, "database only read"},
	{"26000", Handler | Transaction, "pooler without prepared statements"},
	{"28", Handler | Transaction, "login refused"},
	{"3D", Transaction, ""},
	{"3D000", Handler, "database was missing"},
	{"3F", Topic, ""},
	{"3F000", 0, "schema was missing"},
	{"40", Transaction | Sink, "transactions in each other's way"},
	{"40001", Handler, ""}, // a conflict of serializable transactions
	{"40P01", Handler, ""}, // a deadlock
	{"42", Topic, ""},      // a table is missing or different
	{"42501", Handler | Transaction, "grant was missing"},
	{"42P01", 0, "table was missing"},
	{"42P05", Handler | Transaction, "pooler without prepared statements"},
	{"53", Handler | Transaction | Sink, "database was full or out of connections"},
	{"53300", Start, ""}, // too many connections
	{"55P03", Handler | Transaction, "table or row was locked"},
	{"57", Sink, ""}, // an operator has intervened
	{"57014", 0, "time limit of a statement"},
	{"57P", Handler | Transaction, "database was stopped"},
	{"57P01", Start, ""}, // it shuts down
	{"57P02", Start, ""}, // it has crashed
	{"57P03", Start, ""}, // it starts
	{"58", Handler | Transaction | Sink, "disk of the database failed"},
	{"XX000", Start, ""}, // the proxies of Neon and Supabase have it for a database that is away, and for a full pool
}

// Redis has the first words of errors. See https://redis.io/docs/latest/develop/reference/errors/
var Redis = Codes{
	{"READONLY ", Handler | Sink, "Redis was no master"},
	{"OOM ", Handler | Sink, "Redis was full"},
	{"MISCONF ", Handler | Sink, "Redis was full"},
	{"LOADING ", Handler | Sink | Start, "Redis was not ready"},
	{"MASTERDOWN ", Handler | Sink | Start, "Redis was not ready"},
	{"CLUSTERDOWN ", Handler | Sink | Start, "Redis was not ready"},
	{"TRYAGAIN ", Handler | Sink | Start, "Redis was not ready"},
	{"NOREPLICAS ", Handler | Sink, "Redis was not ready"},
	{"NOAUTH ", Handler | Sink, "Redis refused the login, or a right"},
	{"WRONGPASS ", Handler | Sink, "Redis refused the login, or a right"},
	{"NOPERM ", Handler | Topic, "Redis refused the login, or a right"},
	{"ERR max number of clients", Handler | Sink | Start, ""},
	{"MOVED ", Handler, ""},
	{"ASK ", Handler, ""},
	{"BUSY ", Handler, ""},
	{"WRONGTYPE ", Topic, ""}, // the key is not a stream
}
