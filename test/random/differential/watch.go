package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill"

	"github.com/oncebox/oncebox/consumer"
)

const (
	// mostNacks is twice what a message may need: the attempts of two consumers, and a broken connection after another.
	mostNacks = 2 * (2*maxAttempts + 4)
	// mostRuns allows for the batches that the message's neighbours roll back, too.
	mostRuns = 4 * mostNacks
)

// watch notices a stall by counting. It is the router's logger, because a middleware would change the wiring.
type watch struct {
	watermill.NopLogger
	stalled chan struct{}
	counted atomic.Int64 // runs and nacks of all messages

	mu     sync.Mutex // guards the rest
	counts map[string]int
	last   error
	why    string // set when stalled is closed
}

func newWatch() *watch { return &watch{stalled: make(chan struct{}), counts: map[string]int{}} }

// With keeps the router's handlers logging here.
func (w *watch) With(watermill.LogFields) watermill.LoggerAdapter { return w }

// Error counts a nack.
func (w *watch) Error(_ string, err error, fields watermill.LogFields) {
	id, ofMessage := fields["message_uuid"]
	if !ofMessage || errors.Is(err, consumer.ErrBusy) { // how often it is busy depends on the machine
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last = err
	w.count(fmt.Sprintf("%v was nacked by %v", id, fields["handler_name"]), mostNacks)
}

// withheld is the log of a consumer, which has the errors that it keeps from the router.
type withheld struct {
	slog.Handler
	to *watch
}

func (withheld) Enabled(context.Context, slog.Level) bool { return true }

func (l withheld) Handle(_ context.Context, record slog.Record) error {
	for attr := range record.Attrs {
		if attr.Key == "cause" && record.Message == "message waits, and uses no attempt" {
			l.to.mu.Lock()
			l.to.last = errors.New(attr.Value.String())
			l.to.mu.Unlock()
		}
	}
	return nil
}

// event counts a failed delivery, since the router logs none that was cancelled.
func (w *watch) event(_ context.Context, e consumer.Event) {
	if e.Kind == consumer.EventFailed {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.count(fmt.Sprintf("claim %v of %s failed as %s", e.ClaimID, e.Consumer, e.Class), 2*mostNacks)
	}
}

// runs counts a run of the handler, and returns how many there have been.
func (w *watch) runs(book, id string) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count(fmt.Sprintf("%s was run by %s", id, book), mostRuns)
}

func (w *watch) count(what string, most int) int {
	w.counted.Add(1)
	if w.counts[what]++; w.counts[what] == most && w.why == "" {
		w.why = fmt.Sprintf("%s %d times; last error: %s", what, most, w.lastLine())
		close(w.stalled)
	}
	return w.counts[what]
}

func (w *watch) lastError() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastLine()
}

// lastLine leaves out the stack of a panic.
func (w *watch) lastLine() string {
	text, _, _ := strings.Cut(fmt.Sprint(w.last), "\ngoroutine ")
	return strings.ReplaceAll(text, "\n", "; ")
}
