// Package wiring finds out what stands between a subscriber and its consumer.
//
// A batch crosses the router as one empty message, so nothing on that way may care about a message's content. That is
// known only if every caller on the stack is code of Watermill that is listed here, or [Sparing]. Anything else is named
// in the answer, and so is a stack that is not understood: it costs speed, never an effect.
package wiring

import (
	"context"
	"errors"
	"path"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Subscription is what a subscriber that wants batches tells the consumers of its messages.
type Subscription struct {
	// Between is the result of [BeforeRouter].
	Between string
	// Explained is set by a consumer that has logged why it takes no batches.
	Explained atomic.Bool
}

type subscriptionKey struct{}

// With returns the context for the messages of a subscription.
func With(ctx context.Context, of *Subscription) context.Context {
	return context.WithValue(ctx, subscriptionKey{}, of)
}

// Of returns what [With] has put into ctx, or nil.
func Of(ctx context.Context) *Subscription {
	of, _ := ctx.Value(subscriptionKey{}).(*Subscription)
	return of
}

// watermill is the folder of Watermill's source, as stacks name it. Files identify its code better than functions,
// which the compiler renames when it inlines them.
var watermill = path.Dir(path.Dir(fileOf(message.NewRouter))) + "/"

// sparing is the file of the middleware that Chain puts around a poison queue.
var sparing = fileOf(Sparing)

// entrances are the files of package consumer through which a message enters.
var entrances = []string{consumerFolder + "/middleware.go", consumerFolder + "/outer.go"}

func fileOf(function any) string {
	known := runtime.FuncForPC(reflect.ValueOf(function).Pointer())
	file, _ := known.FileLine(known.Entry())
	return file
}

const (
	router    = "message/router.go"
	decorator = "message/decorator.go"
	retry     = "message/router/middleware/retry.go"
)

// deferring is the Subscribe of consumer.Defer, which passes batches on.
const deferring = "oncebox/consumer.(*deferring).Subscribe"

// harmless is the middleware that passes on every message as it is, and acts only on errors and returned messages.
var harmless = []string{
	router,
	"message/router/middleware/correlation.go",
	"message/router/middleware/poison.go",
	"message/router/middleware/recoverer.go",
	retry,
	"message/router/middleware/timeout.go",
	"components/metrics/handler.go",
}

// BeforeRouter names what receives a subscription's messages in addition to a router, or returns "" if nothing does. It
// must run inside Subscribe; skip is the number of frames from its caller to Subscribe, both included.
//
// A router wraps each subscriber in one decorator of its own, and then in those of the program.
func BeforeRouter(skip int) string {
	stack := callers(skip)
	if len(stack) > 0 && strings.HasSuffix(stack[0].Function, deferring) {
		stack = stack[1:]
	}
	switch {
	case len(stack) > 1 && stack[0].File == watermill+decorator && stack[1].File == watermill+router:
		return ""
	case slices.ContainsFunc(stack, func(f runtime.Frame) bool { return f.File == watermill+router }):
		return "a subscriber decorator"
	}
	return "code that subscribes without a router"
}

// AfterRouter names a function between the router and the consumer that may care about a message's content, or returns
// "" if there is none. It must run while a message is handled; skip is the number of the consumer's own frames.
func AfterRouter(skip int) string {
	for _, frame := range callers(skip) {
		file, isWatermill := strings.CutPrefix(frame.File, watermill)
		switch {
		case isWatermill && strings.HasSuffix(frame.Function, ".(*handler).handleMessage"):
			return ""
		case isWatermill && slices.Contains(harmless, file), frame.File == sparing, slices.Contains(entrances, frame.File):
		case strings.HasPrefix(frame.Function, "github.com/cenkalti/backoff/"): // on behalf of its caller, such as Retry
		default:
			return frame.Function
		}
	}
	return "a long chain of middleware"
}

// IsCalledFrom reports whether the name of a function among the nearest callers contains the text.
func IsCalledFrom(function string) bool {
	return slices.ContainsFunc(callers(0), func(frame runtime.Frame) bool { return strings.Contains(frame.Function, function) })
}

// ErrDeduplicator is the reason why a handler behind Watermill's Deduplicator is refused.
var ErrDeduplicator = errors.New("Watermill's Deduplicator would drop the retries of a failed message: remove it, since the consumer skips duplicates")

// IsBehindDeduplicator reports whether that middleware is among the nearest callers.
func IsBehindDeduplicator() bool { return IsCalledFrom("(*Deduplicator).Middleware") }

// callers returns the stack without its own frame, that of its caller, and skip more.
func callers(skip int) (stack []runtime.Frame) {
	var counters [32]uintptr
	frames := runtime.CallersFrames(counters[:runtime.Callers(3+skip, counters[:])])
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		stack = append(stack, frame)
	}
	return stack
}

// Outer is the kind of code that stands between a router and a consumer.
type Outer int

// The kinds, from the most harmless.
const (
	// Transparent code passes on the router's own message, and returns the consumer's error.
	Transparent Outer = iota
	// Reacting code passes on the router's own message, and may act on an error, as a poison queue does.
	Reacting
	// Unknown code may also pass on a copy, or act on a success.
	Unknown
)

// reacting is the code of Watermill that is [Reacting].
var reacting = []string{
	retry,
	"message/router/middleware/poison.go",
	"message/router/middleware/circuit_breaker.go",
	"message/router/middleware/delay_on_error.go",
	"message/router/middleware/ignore_errors.go",
	"components/cqrs/command_processor.go", // by AckCommandHandlingErrors
}

// transparent is the code of Watermill that is [Transparent], beside the harmless middleware.
var transparent = []string{"message/router/middleware/throttle.go", "components/cqrs/event_processor.go", "components/cqrs/event_processor_group.go"}

// consumerFolder has the source of package consumer.
var consumerFolder = path.Dir(path.Dir(path.Dir(sparing))) + "/consumer"

// OuterCode returns the worst kind of code between the router and the consumer that calls it while it handles a message.
func OuterCode() (worst Outer) {
	for _, frame := range callers(0) {
		file, isWatermill := strings.CutPrefix(frame.File, watermill)
		switch {
		case isWatermill && strings.HasSuffix(frame.Function, ".(*handler).handleMessage"):
			return worst
		case isWatermill && slices.Contains(reacting, file):
			worst = Reacting
		case isWatermill && (slices.Contains(harmless, file) || slices.Contains(transparent, file)), frame.File == sparing:
		case path.Dir(frame.File) == consumerFolder && !strings.HasSuffix(frame.File, "_test.go"), frame.File == "<autogenerated>":
		case strings.HasPrefix(frame.Function, "github.com/cenkalti/backoff/"), strings.HasPrefix(frame.Function, "github.com/sony/gobreaker"):
		default:
			return Unknown
		}
	}
	return Unknown
}
