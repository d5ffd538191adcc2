package layouts_test

import (
	"fmt"
	"net/http"
	"sync"
)

// bank is a payment provider whose answers are lost until it is mended.
type bank struct {
	mu     sync.Mutex // guards the rest
	mended bool
	// lost and answered have the idempotency keys of those calls.
	lost, answered map[call]bool
}

// call is a request to the bank.
type call struct{ payer, key string }

func newBank() *bank { return &bank{lost: map[call]bool{}, answered: map[call]bool{}} }

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	made := call{r.FormValue("description"), r.Header.Get("Idempotency-Key")}
	if !b.mended {
		b.lost[made] = true
		panic(http.ErrAbortHandler)
	}
	b.answered[made] = true
	fmt.Fprint(w, `{"status":"succeeded"}`)
}

func (b *bank) mend() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mended = true
}

func (b *bank) calls() (lost, answered map[call]bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.lost, b.answered
}
