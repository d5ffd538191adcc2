// Package admin is what operators see and repair. No message passes through it.
//
// Start with deadletter.go, where letters are listed, dropped and redriven; forecast.go says beforehand what a redrive
// would do. claims.go finds and forgets claims, and trail.go lists who has changed what. overview.go and report.go are
// for monitoring. streams.go and groups.go are about Postgres as a broker, retire.go retires consumers, and rights.go
// says which privileges each role needs.
package admin

import (
	"context"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/flow"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// Store is what operators see and repair. Its exported methods are public: package postgres embeds it.
type Store struct {
	db      *db.DB
	sql     statements
	records *records.Store
	flow    *flow.Store
	outbox  Outbox
}

// statements have the schema put in. Each text is a constant above the method that runs it.
type statements struct {
	watch       watchStatements
	repair      repairStatements
	listLetters string
}

// Outbox is how a redrive sends a message.
type Outbox struct {
	// Append stores a message in the transaction of on. One that was encrypted stays so.
	Append func(ctx context.Context, on db.Session, message store.Message, wasSealed bool) error
	// Wake is called after its COMMIT.
	Wake func(ctx context.Context) error
}

// New returns the administration of a database.
func New(on *db.DB, leased *records.Store, deferred *flow.Store, outbox Outbox) Store {
	ready := statements{watch: newWatchStatements(on.In), repair: newRepairStatements(on.In), listLetters: on.In(listLetters)}
	return Store{db: on, sql: ready, records: leased, flow: deferred, outbox: outbox}
}

// repairStatements are those with which operators manage dead letters and claims.
type repairStatements struct {
	patience, standing, noteForget       string
	distrust                             string
	letters, letter, letterOf, drop, log string
	forecast, claims                     string
	trail, claimTrail                    string
	ofConsumer, reveal                   string

	day [db.RingDays]struct{ find, free string }
}

func newRepairStatements(in func(string) string) repairStatements {
	ready := repairStatements{
		distrust: in(distrustClaims), patience: RepairPatience, standing: in(letterStands), noteForget: in(noteForget),
		letters: in(findLetters), letter: in(findLetter), letterOf: in(claimOfLetter), drop: in(dropLetter), log: in(listRepairs),
		forecast: in(forecastLetters), claims: in(findClaims()), ofConsumer: in(ofConsumer), reveal: in(noteReveal),
		trail: in(listTrail(trails)), claimTrail: in(listTrail(trails[:1])),
	}
	for day := range ready.day {
		of := func(text string) string {
			return in(strings.ReplaceAll(text, "inbox_ring", "inbox_day_"+strconv.Itoa(day)))
		}
		ready.day[day].find, ready.day[day].free = of(findClaim), of(freeClaim)
	}
	return ready
}

// filter builds conditions with their arguments. Unused conditions are omitted, because "$1 is empty
// OR" would keep the planner from using an index.
type filter struct {
	conditions string
	order      string
	args       []any
}

// and adds a condition if it is wanted. In it ? stands for each of the arguments in turn.
func (f *filter) and(wanted bool, condition string, args ...any) {
	if !wanted {
		return
	}
	for _, arg := range args {
		f.args = append(f.args, arg)
		condition = strings.Replace(condition, "?", "$"+strconv.Itoa(len(f.args)), 1)
	}
	f.conditions += " AND " + condition
}

// lead adds that a column has a value, if it is wanted, and puts the column into the order. Only an index with that column
// then spares a sort. It compares by a range, since the planner drops a column from the order that is compared by =.
func (f *filter) lead(wanted bool, column, value string, arg any) {
	if f.and(wanted, column+" BETWEEN "+value+" AND "+value, arg, arg); wanted {
		f.order += column + ", "
	}
}

// into puts the conditions where a statement has $filter, and the leading columns where it has $order.
func (f *filter) into(sql string) string {
	return strings.NewReplacer("$filter", "true"+f.conditions, "$order", f.order).Replace(sql)
}
