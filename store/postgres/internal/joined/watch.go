package joined

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// Watch follows the statements that a handler in observe mode runs on the pool, and tells what its transaction would refuse.
// Its methods are safe for concurrent use. Begin, End and Ran do nothing on nil.
type Watch struct {
	// Level is the consumer's.
	Level sql.IsolationLevel
	Tell  func(why error)

	mu             sync.Mutex // guards the rest
	used, returned bool
	open           []*Watched
	failed         error
}

// Watched is a transaction that the handler's code has begun on the pool.
type Watched struct {
	owner             string // its goroutine; the statements of others would wait for its end
	readOnly, crossed bool
}

var errStricter = errors.New("a repository asks for a stricter isolation level than that of the handler's transaction; set the consumer's Isolation")

// Begin notes a transaction that has begun with the handler's context.
func (w *Watch) Begin(level sql.IsolationLevel, readOnly bool) *Watched {
	if w == nil {
		return nil
	}
	if level > max(w.Level, sql.LevelReadCommitted) {
		w.Tell(errStricter)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	own := &Watched{owner: Goroutine(), readOnly: readOnly}
	w.open = append(w.open, own)
	return own
}

// End notes the end of a result of Begin.
func (w *Watch) End(own *Watched, commits bool) {
	if own == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.open = slices.DeleteFunc(w.open, func(one *Watched) bool { return one == own })
	if !commits && own.crossed && !own.readOnly {
		w.Tell(errCrossed)
	}
}

// Ran notes a statement of the transaction own, or of none, and its error.
func (w *Watch) Ran(own *Watched, query string, err error) {
	if w == nil {
		return
	}
	w.Failed(own, query, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	said, beside := sqltext.ReadGist(query), w.beside(own)
	switch w.used = true; {
	case w.returned:
		w.Tell(errOutlives)
	case said.Ends != "", said.Controls == "BEGIN", said.Controls == "START":
		w.Tell(errByText)
	case said.Controls == "SAVEPOINT" && len(beside) > 0:
		w.Tell(errNested)
	}
	for _, other := range beside {
		other.crossed = other.crossed || err == nil && (query == published || sqltext.FirstWrite(query) != "")
	}
}

// Failed notes the error of such a statement, which may have come with its rows.
func (w *Watch) Failed(own *Watched, query string, err error) {
	if own == nil && db.SQLState(err) != "" && (!isViolation(err) || sqltext.FirstWord(query) == ReadsOnly) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.failed = fmt.Errorf("the handler goes on after a statement has failed with SQLSTATE %s; run that one in a transaction of its own", db.SQLState(err))
	}
}

// published stands for the text of a statement that stores an event.
const published = "PUBLISH"

// Published notes an event.
func (w *Watch) Published() { w.Ran(nil, published, nil) }

// beside returns the other transactions that the calling goroutine has open.
func (w *Watch) beside(own *Watched) (others []*Watched) {
	for _, one := range w.open {
		if one != own && one.owner == Goroutine() {
			others = append(others, one)
		}
	}
	return others
}

// Close is for a handler that has returned. It reports whether that has run a statement.
func (w *Watch) Close(succeeded bool) (used bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if succeeded && w.failed != nil {
		w.Tell(w.failed)
	}
	if succeeded && len(w.open) > 0 {
		w.Tell(errLeftOpen)
	}
	w.returned = true
	return w.used
}

// handlerOf returns the handler in whose transaction a statement belongs, or nil. In observe mode it sets c.watch instead.
func (c *conn) handlerOf(ctx context.Context) Handler {
	found := c.find(ctx)
	if found == nil || c.lent || c.inHandler != nil {
		return found
	}
	watch, joins := found.Observed()
	switch {
	case watch == nil, joins && c.onPool == nil:
		return found
	case c.onPool != nil && c.watch != watch:
		watch.Tell(ErrForeignTx)
	}
	c.watch = watch
	return nil
}
