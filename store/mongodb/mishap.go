package mongodb

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/store"
)

// A transaction outlives a write that has not reached it, and one whose answer is lost. If the handler goes on, that write is
// missing, or is made twice. So a Guard notes what befalls a handler's commands. Their errors may quote data, and are not kept.

// mishaps is what has gone wrong in a handler's transaction.
type mishaps struct {
	// write names a command that has failed, and keeps the transaction from committing.
	write string
	// own and outage say what has caused the first failure. Both are false if none was seen.
	own, outage bool
	// doubts numbers this run among those of its message that have failed without a clear cause; 0 if it is none of them.
	doubts int
}

func isWrite(command string) bool {
	return slices.Contains([]string{"insert", "update", "delete", "findAndModify", "bulkWrite"}, command)
}

// guardedWork returns the transaction in which a handler has sent a command, or nil.
func guardedWork(ctx context.Context) *work {
	if handler := guardedHandler(ctx); handler != nil && mongo.SessionFromContext(ctx) == handler.of.lent {
		return handler.of.work
	}
	return nil
}

// noteFailure is given each command that has failed. The type of its error is experimental, so it goes by labels and names.
func noteFailure(ctx context.Context, command *event.CommandFailedEvent) {
	w, err := guardedWork(ctx), command.Failure
	if w == nil || err == nil {
		return
	}
	if strings.HasPrefix(err.Error(), "(WriteConflict)") {
		_ = w.doom(store.ErrConflict)
		return
	}
	w.noteMishap(command.CommandName, !isOver(err) && (isDown(err) || hasLabel(err, labelTransient)))
}

// noteRefusal is given each command that has succeeded, as one does whose documents are refused.
func noteRefusal(ctx context.Context, command *event.CommandSucceededEvent) {
	if !isWrite(command.CommandName) || command.Reply.Lookup("writeErrors").IsZero() {
		return
	}
	if w := guardedWork(ctx); w != nil {
		w.noteMishap(command.CommandName, false)
	}
}

func (w *work) noteMishap(command string, outage bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.seen.own && !w.seen.outage {
		w.seen.own, w.seen.outage = !outage, outage
	}
	if w.seen.write == "" && isWrite(command) {
		w.seen.write = command
	}
}

func (w *work) mishaps() mishaps {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen
}

// spares reports whether a failure without a clear cause stays uncounted, as it does so many times for a message.
func (w *work) spares(times int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.doubts == 0 {
		w.seen.doubts = w.s.doubtful.Add(w.members[0].ids.Claim, 1)
	}
	return w.seen.doubts <= times
}

// failedWrite returns an error if a handler has gone on after a write that failed.
func (w *work) failedWrite() error {
	seen := w.mishaps()
	if seen.write == "" {
		return nil
	}
	if w.unsure = w.unsure || seen.outage; seen.outage && w.spares(spareAborts) {
		return fmt.Errorf("%w: the handler's %s has failed", store.ErrUnavailable, seen.write)
	}
	return aborted("the handler's %s has failed, and it has ignored the error", seen.write)
}

// isHandlersAbort reports whether the handler is to blame for a transaction that is gone. A failover can abort one in the same
// words as an ignored error. But it does not hit the next run too.
func (w *work) isHandlersAbort(err error) bool {
	switch seen := w.mishaps(); {
	case seen.own, hasCode(err, codesTooLarge...):
		return true
	case wasAbortedHere(err) && !seen.outage:
		return !w.spares(1)
	}
	return !w.spares(spareAborts)
}
