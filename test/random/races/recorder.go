package main

import (
	"context"
	"fmt"
	"sync"

	"github.com/oncebox/oncebox/outbox"
)

// tally is what has gone wrong. An inherited repeat has not: its relay has announced it.
type tally struct{ lost, doubled, reordered, inherited int }

// recorder is a sink that checks balances as they arrive. It fences no relay.
type recorder struct {
	mu       sync.Mutex     // guards the rest
	payments map[int]int    // the balance after each
	balances map[string]int // the last of each account
	found    tally
}

func newRecorder() *recorder {
	return &recorder{payments: make(map[int]int), balances: make(map[string]int)}
}

func (r *recorder) Publish(_ context.Context, page outbox.Page) []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	errs := make([]error, len(page.Messages))
	for i, one := range page.Messages {
		var payment, balance int
		if _, errs[i] = fmt.Sscan(string(one.Payload), &payment, &balance); errs[i] != nil {
			continue
		}
		switch earlier, repeated := r.payments[payment]; {
		case repeated && page.Inherited && earlier == balance:
			r.found.inherited++
		case repeated:
			r.found.doubled++
		default:
			if balance != r.balances[one.Key]+1 {
				r.found.reordered++
			}
			r.payments[payment], r.balances[one.Key] = balance, balance
		}
	}
	return errs
}

func (r *recorder) audit(messages int) tally {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.found.lost = messages - len(r.payments)
	return r.found
}
