package db

import (
	"context"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"
)

// The planner prefers to read a small table as a whole, and a connection keeps that plan while the table grows. Most of
// the store's tables are nearly empty until an incident fills them. So each statement that searches one is kept to an index:
//
//   - In a transaction of the store's own, by [AlongIndexes]. A [Source] sends that by itself.
//   - In a handler's transaction, or where a further statement would cost too much, by the form [ByIndex].
//   - An UPDATE or DELETE has no such form. In a handler's transaction, its [Call] has Searches set.
//
// While a table seems empty, all of its indexes cost the same. An ORDER BY then chooses the right one, and "(…) IS TRUE"
// hides a condition that would lead to another.
//
// test/measure/growth counts the rows that each statement reads.

// AlongIndexes keeps the planner from scanning tables, until the transaction ends. Its penalty for a scan that it can't
// avoid would otherwise have the statement compiled.
const AlongIndexes = `
SELECT set_config('enable_seqscan', 'off', true), set_config('enable_bitmapscan', 'off', true), set_config('jit', 'off', true)`

// PageSettings leaves the planner no choice but to read an index in its order, until the transaction ends.
const PageSettings = AlongIndexes + `, set_config('enable_sort', 'off', true)`

// InOrder is the call of [PageSettings].
var InOrder = Call{SQL: PageSettings, Each: SkipRow}

// WholeTables allows scans again, in a transaction whose job is to read all rows.
const WholeTables = `SELECT set_config('enable_seqscan', 'on', true)`

// ByIndex follows the table of a query that ends with ORDER BY and LIMIT 1, and makes it use the index with that order.
// It joins one row, for which the planner expects 1,000. Any other plan would have to sort those before it returns the first.
//
// Invariant: the last column of the order is not compared by =, or the planner drops the order. Write = ANY (ARRAY[…]).
const ByIndex = ` CROSS JOIN pg_catalog.string_to_table('1', ',') AS once`

// KeepScans and RestoreScans stand around a statement in a handler's transaction. The handler gets its setting back.
const (
	KeepScans    = `SELECT set_config('oncebox_plan.scans', current_setting('enable_seqscan'), true), set_config('enable_seqscan', 'off', true)`
	RestoreScans = `SELECT set_config('enable_seqscan', current_setting('oncebox_plan.scans'), true)`
)

// replanned returns the call in the form for which pgx keeps no plan. A new plan knows the size of its table.
func (c Call) replanned() Call {
	c.Searches, c.Args = false, append([]any{pgx.QueryExecModeExec}, c.Args...)
	return c
}

// InOneTrip spares a call that Searches the round trips of [KeepScans] on database/sql, if the driver is known. The
// transaction must be one of the store's pool.
func (d *DB) InOneTrip(call Call) Call {
	source, is := d.source.(SQLSource)
	if !is || !call.Searches {
		return call
	}
	driver := reflect.TypeOf(source.DB.Driver())
	if driver == nil || driver.Kind() != reflect.Pointer {
		return call
	}
	switch driver.Elem().PkgPath() {
	case "github.com/jackc/pgx/v5/stdlib":
		return call.replanned()
	case "github.com/lib/pq": // it keeps no plans
		call.Searches = false
	}
	return call
}

var (
	searchedTable = regexp.MustCompile(`(?:FROM|JOIN|UPDATE|USING) "[^"]+"\.(\w+)(?: AS \w+)?(` + regexp.QuoteMeta(ByIndex) + `)?`)
	// scannable are the tables that stay small, and the outbox's ring and ticks, whose readers choose their own settings.
	scannable = regexp.MustCompile(`^(consumer|consumer_contract|report|sweep|saga_definition|outbox_(id|origin|relay|bucket|tick|slot_\d+))$`)
	searching sync.Map // the answers of searches
)

// searches reports whether a statement needs [AlongIndexes].
func searches(sql string) bool {
	found, known := searching.Load(sql)
	if !known {
		found = slices.ContainsFunc(searchedTable.FindAllStringSubmatch(sql, -1), func(table []string) bool {
			return table[2] == "" && !scannable.MatchString(table[1])
		})
		searching.Store(sql, found)
	}
	return found == true
}

// lackSettings reports whether one of the calls needs [AlongIndexes], and none before it has turned scans off.
func lackSettings(calls []Call) bool {
	first := slices.IndexFunc(calls, func(one Call) bool { return searches(one.SQL) })
	return first >= 0 && !slices.ContainsFunc(calls[:first], func(one Call) bool { return strings.Contains(one.SQL, "'enable_seqscan'") })
}

// The store's own transactions begin with one of these, in one round trip.
const (
	begin             = `BEGIN ISOLATION LEVEL READ COMMITTED`
	beginAlongIndexes = begin + `;` + AlongIndexes
)

// reader is a session outside of a transaction. A query that needs [AlongIndexes] goes to search.
type reader struct {
	Session
	search func(ctx context.Context, calls ...Call) error
}

func (r reader) Rows(ctx context.Context, sql string, args []any, each func(func(...any) error) error) error {
	if !searches(sql) {
		return r.Session.Rows(ctx, sql, args, each)
	}
	return r.search(ctx, Call{SQL: sql, Args: args, Each: each})
}

func (r reader) Row(ctx context.Context, sql string, args []any, into ...any) error {
	if !searches(sql) {
		return r.Session.Row(ctx, sql, args, into...)
	}
	scanned := ErrNoRows
	err := r.Rows(ctx, sql, args, func(scan func(...any) error) error {
		scanned = scan(into...)
		return ErrEnough
	})
	if err != nil {
		return err
	}
	return scanned
}
