package mongodb

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store"
)

// A transaction outlives a write that has not reached it, and one whose answer is lost. If the handler goes on, that write is
// missing, or is made twice. So a Guard notes what befalls a handler's commands. Their errors may quote data, and are not kept.

const (
	// spareAborts is how often a message's transaction may vanish uncounted, as in a failover.
	spareAborts = 5
	// tooManyLosses is how many runs in a row must lose their connection before the message is blamed. Each has taken its
	// claim first, so the servers worked in between.
	tooManyLosses = 4
)

// cause is why a command has failed.
type cause int

const (
	byHandler cause = iota + 1
	byServers
	// byAbort means that the transaction was gone already.
	byAbort
)

// mishaps is what has gone wrong in a handler's transaction.
type mishaps struct {
	// write names a command that has failed, and keeps the transaction from committing.
	write string
	// cause and the server's code are those of the first failure.
	cause cause
	code  int
	// cut means that a command has lost its connection.
	cut bool
	// merge is the request ID of the last aggregation that writes its result.
	merge int64
	// doubts numbers this run among those of its message that have failed without a clear cause, and losses among those that
	// have lost their connection; 0 if it is none of them.
	doubts, losses int
}

func isWrite(command string) bool {
	return slices.Contains([]string{"insert", "update", "delete", "findAndModify", "findandmodify", "bulkWrite"}, command)
}

// guardedWork returns the transaction in which a handler has sent a command, or nil.
func guardedWork(ctx context.Context) *work {
	if handler := guardedHandler(ctx); handler != nil && handler.of.sessionIn(ctx) == handler.of.lent {
		return handler.of.work
	}
	return nil
}

// noteStart is given each command that is about to be sent.
func noteStart(ctx context.Context, command *event.CommandStartedEvent, merges bool) {
	w := guardedWork(ctx)
	if w == nil {
		return
	}
	if w.unsent.Load() > 0 && command.CommandName != "getMore" && command.CommandName != "killCursors" { // a cursor has its session
		w.unsent.Add(-1)
	}
	if merges {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.seen.merge = command.RequestID
	}
}

// noteFailure is given each command that has failed.
func noteFailure(ctx context.Context, command *event.CommandFailedEvent) {
	w, err := guardedWork(ctx), command.Failure
	if w == nil || err == nil {
		return
	}
	one := mishaps{cause: byHandler, cut: mongo.IsNetworkError(err)}
	if code := fieldOf(err, "Code"); code.CanInt() {
		one.code = int(code.Int())
	}
	switch {
	case one.code == codeWriteConflict:
		_ = w.doom(store.ErrConflict)
		return
	case isOver(err):
	case isDown(err), slices.Contains(codesDown, one.code):
		one.cause = byServers
	case hasLabel(err, labelTransient):
		one.cause = byAbort
	}
	w.noteMishap(command.CommandFinishedEvent, one)
}

// noteRefusal is given each command that has succeeded, as one does whose documents are refused.
func noteRefusal(ctx context.Context, command *event.CommandSucceededEvent) {
	if !isWrite(command.CommandName) {
		return
	}
	code, refused := command.Reply.Lookup("writeErrors", "0", "code").AsInt64OK()
	if count, _ := command.Reply.Lookup("nErrors").AsInt64OK(); !refused && count == 0 { // that is the form of bulkWrite
		return
	}
	one := mishaps{cause: byHandler, code: int(code)}
	if slices.Contains(codesDown, one.code) {
		one.cause = byServers
	}
	if w := guardedWork(ctx); w != nil {
		w.noteMishap(command.CommandFinishedEvent, one)
	}
}

func (w *work) noteMishap(command event.CommandFinishedEvent, one mishaps) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.cut = w.seen.cut || one.cut; w.seen.cause == 0 {
		w.seen.cause, w.seen.code = one.cause, one.code
	}
	if w.seen.write == "" && (isWrite(command.CommandName) || command.RequestID == w.seen.merge) {
		w.seen.write = command.CommandName
	}
}

// isDirty reports whether a session has had a network error. The driver then keeps it out of its pool.
func isDirty(session *mongo.Session) bool {
	dirty := fieldOf(session, "clientSession", "Server", "Dirty")
	return dirty.Kind() == reflect.Bool && dirty.Bool()
}

// mishaps knows of a lost connection without a Guard too.
func (w *work) mishaps() mishaps {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.cut = w.seen.cut || isDirty(w.session)
	return w.seen
}

// fieldOf reads a field of the driver's experimental types, which are not imported. It returns the zero Value if there is none.
func fieldOf(of any, path ...string) reflect.Value {
	value := reflect.ValueOf(of)
	for _, name := range path {
		if value = reflect.Indirect(value); value.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		value = value.FieldByName(name)
	}
	return value
}

// spares reports whether a failure without a clear cause stays uncounted. It does a few times for a message, and whenever
// another process may have taken this one for dead.
func (w *work) spares() bool {
	if w.s.pulse.wasSilent(w.began) {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.doubts == 0 {
		w.seen.doubts = w.s.doubtful.Add(w.members[0].ids.Claim, 1)
	}
	return w.seen.doubts <= spareAborts
}

// loss says whose fault a lost connection is. The messages of a batch run alone before one is blamed.
func (w *work) loss() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.losses == 0 && len(w.members) == 1 {
		w.seen.losses = w.s.losses.Add(w.members[0].ids.Claim, 1)
	}
	if w.seen.losses >= tooManyLosses {
		return aborted("this message has lost its connection %d times in a row", w.seen.losses)
	}
	return fmt.Errorf("connection was lost in the handler: %w", store.ErrUnavailable)
}

// hidden returns an error if a handler has gone on after a write that failed, or whose outcome is unknown.
func (w *work) hidden() error {
	seen := w.mishaps()
	if seen.write == "" && !seen.cut && !w.missesCommand() {
		return nil
	}
	if outage := w.outage(seen); outage != nil {
		return outage
	}
	if seen.write == "" {
		return aborted("a command of the handler has failed, and it has ignored the error")
	}
	return aborted("the handler's %s has failed, and it has ignored the error", seen.write)
}

// missesCommand reports whether an operation may have failed for lack of a connection. The driver reports such a failure
// without its context, so this goes by two signs.
func (w *work) missesCommand() bool {
	return w.unsent.Load() > 0 && w.s.guard.Load().hadNoConnectionSince(w.began)
}

// outage returns what the servers or the network have done to a handler that has flattened or ignored its errors, or nil.
func (w *work) outage(seen mishaps) error {
	switch {
	case seen.cause == byHandler:
		return nil
	case seen.cut:
		return w.loss()
	case seen.write != "" && slices.Contains(codesDenied, seen.code):
		return fmt.Errorf("%w: %w: the handler's %s was refused", store.ErrUnavailable, store.ErrNoRights, seen.write)
	case seen.write != "" && seen.cause == byServers, w.missesCommand(), seen.cause != 0 && w.spares():
		w.unsure = true
		return fmt.Errorf("%w: a command of the handler has failed", store.ErrUnavailable)
	}
	return nil
}

// vanished says whose fault a transaction is that is gone. A failover or a kill does not hit the next run too.
func (w *work) vanished(err error) error {
	seen := w.mishaps()
	switch {
	case hasCode(err, codesTooLarge...):
		return aborted("it is too large, or has taken too long")
	case seen.cause == byHandler && seen.code != 0:
		return aborted("an earlier command of the handler has failed with code %d", seen.code)
	case seen.cause != byHandler && w.spares():
		return store.ErrUnavailable
	}
	return aborted("an earlier command of the handler has failed, or the server has ended it")
}
