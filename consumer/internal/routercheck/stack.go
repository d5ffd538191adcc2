package routercheck

import (
	"bytes"
	"runtime"
	"strconv"
	"strings"
)

// The private functions of Watermill's router. Each handler has a goroutine in runFunction, which applies the
// middleware and then starts a goroutine in messageFunction for each message, until the handler stops.
const (
	runFunction     = "watermill/message.(*handler).run"
	messageFunction = "watermill/message.(*handler).handleMessage"
)

// wrapper is the kind of caller that wraps a handler.
type wrapper int

const (
	aMessage wrapper = iota // that is being handled
	aRouter                 // when the handler starts, for middleware of the router as for that of the handler
	aProgram
)

// wrappedBy identifies the caller of a middleware by searching the stack for Watermill's router.
func wrappedBy() wrapper {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, more := frames.Next()
		switch {
		case strings.HasSuffix(frame.Function, runFunction):
			return aRouter
		case strings.HasSuffix(frame.Function, messageFunction):
			return aMessage
		case !more:
			return aProgram
		}
	}
}

// loop is the number of a goroutine in runFunction. The runtime never uses a number twice.
type loop uint64

// unknownLoop stands for a loop that can't be found, as when a middleware hands its messages to other goroutines.
const unknownLoop loop = 0

// What [runtime.Stack] prints.
var (
	header     = []byte("goroutine ")
	inLoop     = []byte(runFunction + "(")
	fromLoop   = []byte(runFunction + " in goroutine ")
	unreadable = []byte("stack unavailable")
)

// ownStack is a buffer for the stack of the calling goroutine.
type ownStack []byte

// loop returns the loop that has started the calling goroutine, or that it is.
func (s *ownStack) loop() loop {
	if *s == nil {
		*s = make([]byte, 32<<10) // the runtime prints at most 100 frames
	}
	stack := (*s)[:runtime.Stack(*s, false)]
	if len(stack) == len(*s) { // it may end within a number
		return unknownLoop
	}
	if _, parent, is := bytes.Cut(stack, fromLoop); is {
		return leadingNumber(parent)
	}
	if bytes.Contains(stack, inLoop) {
		return leadingNumber(bytes.TrimPrefix(stack, header))
	}
	return unknownLoop
}

// mostStacks bounds the memory and the time that liveLoops takes. It is enough for some 30,000 goroutines.
const mostStacks = 64 << 20

// liveLoops returns the loops of all routers in the process. sure is false if there are too many goroutines to read,
// or their stacks are not understood. It pauses the program for some microseconds per goroutine.
func liveLoops() (live map[loop]bool, sure bool) {
	var stacks []byte
	for size := 64<<10 + runtime.NumGoroutine()<<11; len(stacks) == cap(stacks); size *= 2 {
		if size > mostStacks {
			return nil, false
		}
		stacks = make([]byte, size)
		stacks = stacks[:runtime.Stack(stacks, true)]
	}
	live = make(map[loop]bool)
	for stack := range bytes.SplitSeq(stacks, []byte("\n\n")) {
		id := leadingNumber(bytes.TrimPrefix(stack, header))
		if id == unknownLoop {
			return nil, false
		}
		if bytes.Contains(stack, inLoop) || bytes.Contains(stack, unreadable) {
			live[id] = true
		}
	}
	return live, true
}

// leadingNumber returns the number with which text begins, or unknownLoop.
func leadingNumber(text []byte) loop {
	digits := text[:len(text)-len(bytes.TrimLeft(text, "0123456789"))]
	number, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil {
		return unknownLoop
	}
	return loop(number)
}
