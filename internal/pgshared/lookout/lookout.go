// Package lookout lets the idle parts of a process share one poll of Postgres. Each names a condition under which it has
// work, and one statement tests the conditions of all that use the same pool.
//
// News is a hint. A part that gets it polls as usual, and so finds and reports any error itself.
package lookout

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// askTimeout is how long a locked table of one part can delay the others.
	askTimeout = 2 * time.Second
	// mostAtOnce bounds the planning time of one statement.
	mostAtOnce = 100
)

// watch is one condition. It is not tested before ripe, and next at due.
type watch struct {
	condition string
	every     time.Duration
	ripe, due time.Time
	timer     *time.Timer // stopped while its condition is being tested
	news      chan struct{}
}

var (
	mu      sync.Mutex                                // guards watches, and all in it
	watches = make(map[*pgxpool.Pool]map[*watch]bool) // true while it waits for its next test
)

// Watch closes news when an SQL expression is true, or can't be tested. It is first tested after every, and then at least
// that often, until stop is called. Only the values of ctx are used.
func Watch(ctx context.Context, pool *pgxpool.Pool, condition string, every time.Duration) (news <-chan struct{}, stop func()) {
	first := time.Now().Add(every)
	w := &watch{condition: condition, every: every, ripe: first, due: first, news: make(chan struct{})}
	mu.Lock()
	defer mu.Unlock()
	if watches[pool] == nil {
		watches[pool] = make(map[*watch]bool)
	}
	watches[pool][w] = true
	w.timer = time.AfterFunc(every, func() { ask(context.WithoutCancel(ctx), pool, gather(pool, w)) })
	return w.news, func() {
		mu.Lock()
		defer mu.Unlock()
		w.timer.Stop()
		if delete(watches[pool], w); len(watches[pool]) == 0 {
			delete(watches, pool)
		}
	}
}

// gather returns the watches to test with one whose timer has fired, or none if another has taken it along.
func gather(pool *pgxpool.Pool, first *watch) []*watch {
	mu.Lock()
	defer mu.Unlock()
	now, waits := time.Now(), watches[pool]
	if !waits[first] || now.Before(first.due) {
		return nil
	}
	all := []*watch{first}
	for w := range waits {
		if w != first && waits[w] && !now.Before(w.ripe) && len(all) < mostAtOnce {
			all = append(all, w)
		}
	}
	for _, w := range all {
		waits[w], w.due = false, now.Add(w.every)
		w.timer.Stop()
	}
	return all
}

// ask tests the conditions. Its statement is not prepared, so its plan fits the tables as they are.
func ask(ctx context.Context, pool *pgxpool.Pool, all []*watch) {
	if len(all) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	columns, holds, into := make([]string, len(all)), make([]bool, len(all)), make([]any, len(all))
	for i, w := range all {
		columns[i], into[i] = "("+w.condition+") IS TRUE", &holds[i]
	}
	err := pool.QueryRow(ctx, "SELECT "+strings.Join(columns, ",\n"), pgx.QueryExecModeExec).Scan(into...)
	mu.Lock()
	defer mu.Unlock()
	for i, w := range all {
		if _, watched := watches[pool][w]; err != nil || holds[i] || !watched {
			close(w.news)
			continue
		}
		watches[pool][w] = true
		w.timer.Reset(time.Until(w.due))
	}
}

// MayHold tests a condition once, and delays no other. It reports true if that fails.
func MayHold(ctx context.Context, pool *pgxpool.Pool, condition string) (holds bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	err := pool.QueryRow(ctx, "SELECT ("+condition+") IS TRUE", pgx.QueryExecModeExec).Scan(&holds)
	return holds || err != nil
}

// Text returns an SQL expression for a text, which is safe under any setting of the session.
func Text(text string) string { return fmt.Sprintf("convert_from(decode('%x', 'hex'), 'UTF8')", text) }
