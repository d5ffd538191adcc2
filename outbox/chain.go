package outbox

import (
	"context"
	"errors"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// PublishChains helps a [Sink] preserve order. It calls send for each message: sequentially within an
// ordering key, and concurrently for up to inFlight keys. After a failure, the remaining messages of
// that key get [ErrNotTried]. It returns one result per message, after all calls have returned.
func PublishChains(messages []store.Outgoing, inFlight int, send func(store.Outgoing) error) []error {
	return StartChains(context.Background(), messages, inFlight, func(one store.Outgoing, answer func(error)) {
		go func() { answer(send(one)) }() // which StartChains waits for
	})
}

// StartChains is like [PublishChains], for asynchronous clients. It calls start from a single goroutine. start
// begins sending a message, and must arrange for answer to be called once, from any goroutine, when the message is
// confirmed or has failed. Messages in flight when ctx ends fail with its cause; later answers are ignored.
func StartChains(ctx context.Context, messages []store.Outgoing, inFlight int, start func(one store.Outgoing, answer func(error))) []error {
	type result struct {
		at  int
		err error
	}
	first, next := chains(messages)
	answers := make(chan result, len(first)) // never full: a key has one message in flight
	results := slices.Repeat([]error{ErrNotTried}, len(messages))
	send := func(at int) {
		results[at] = errUnderWay
		start(messages[at], func(err error) { answers <- result{at, err} })
	}
	for running := 0; running > 0 || len(first) > 0; {
		if ctx.Err() == nil && running < inFlight && len(first) > 0 {
			send(first[0])
			first, running = first[1:], running+1
			continue
		}
		select {
		case got := <-answers:
			results[got.at] = got.err
			if follower := next[got.at]; got.err == nil && follower > 0 && ctx.Err() == nil {
				send(follower)
			} else {
				running--
			}
		case <-ctx.Done():
			for len(answers) > 0 {
				got := <-answers
				results[got.at] = got.err
			}
			for i, err := range results {
				if err == errUnderWay {
					results[i] = context.Cause(ctx)
				}
			}
			return results
		}
	}
	return results
}

// errUnderWay is the placeholder result of a message in flight.
var errUnderWay = errors.New("message is under way")

// chains returns the indexes of the messages that are first in their key or have no key, and for each
// message the index of the next one with its key, or 0.
func chains(messages []store.Outgoing) (first, next []int) {
	next = make([]int, len(messages))
	last := make(map[string]int, len(messages))
	for i := range messages {
		key := messages[i].Key
		if before, known := last[key]; known && key != "" {
			next[before] = i
		} else {
			first = append(first, i)
		}
		last[key] = i
	}
	return first, next
}
