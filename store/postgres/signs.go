package postgres

import (
	"context"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
)

// signs are what a unit has seen of its handlers.
type signs struct {
	asked    atomic.Bool // for the transaction, as a service does before each handler
	stated   atomic.Bool // a statement of their own in it
	borrowed atomic.Bool // a connection of a pool
	wrote    atomic.Bool // through a pool
	inside   atomic.Bool // a statement of the transaction is running, whose calls of Done are not worth reading a stack
}

// watchedContext notes who waits on a handler's context. Neither a pool that is already open nor a [database/sql.Tx] has
// a hook, but both call Done before they hand out a connection. A context with a deadline or cancellation of its own
// hides that.
type watchedContext struct {
	context.Context //nolint:containedctx // it is one
	signs           *signs
}

// The beginnings of function names in a stack.
const (
	inPgxPool = "github.com/jackc/pgx/v5/pgxpool."
	ofPgxPool = inPgxPool + "(*Pool)."
	ofSQLPool = "database/sql.(*DB)."
	ofSQLTx   = "database/sql.(*Tx)."
)

var ownPackage = reflect.TypeFor[signs]().PkgPath()

func (c *watchedContext) Done() <-chan struct{} {
	if sign := c.signs.ofCaller(); sign != nil {
		sign.Store(true)
	}
	return c.Context.Done()
}

// ofCaller returns the sign that the caller of Done stands for, or nil. The store's own statements are none.
func (s *signs) ofCaller() (sign *atomic.Bool) {
	if s.inside.Load() {
		return nil
	}
	var callers [24]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers[:])])
	caller := "" // past the contexts around this one
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); caller == "" && !strings.HasSuffix(frame.Function, ".Done") {
			caller = frame.Function
		}
		byDriver := !strings.HasPrefix(caller, "database/sql.") // that itself also calls Done for the handle of Joined
		switch name := frame.Function; {
		case strings.HasPrefix(name, ownPackage+"."), strings.HasPrefix(name, ownPackage+"/"):
			return nil
		case name == ofPgxPool+"Exec", name == ofPgxPool+"CopyFrom", name == ofSQLPool+"ExecContext" && byDriver:
			sign = &s.wrote
		case sign == nil && (name == ofPgxPool+"Acquire" || name == ofSQLPool+"conn"):
			sign = &s.borrowed
		case strings.HasPrefix(name, ofSQLTx) && !s.borrowed.Load(): // else it may be a transaction of the handler's own
			sign = &s.stated
		}
	}
	return sign
}

// Used reports whether the handler has sent or queued anything; see [store.Tracking].
func (u *unit) Used() bool { return u.tx.used.Load() }

// Used is true once the handler has the transaction, since database/sql hides its statements; see [store.Tracking].
func (u *sqlUnit) Used() bool { return u.tx.used.Load() || u.signs.asked.Load() }
