package upgrades

import (
	"fmt"
	"net/http"
	"sync"
)

// bank is a payment provider with one account, which has many API keys. It treats idempotency keys as Stripe does.
type bank struct {
	mu       sync.Mutex        // guards the rest
	requests map[string]string // by idempotency key
	charges  []item
	troubles map[string]string // by order
}

func (b *bank) empty() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests, b.charges, b.troubles = map[string]string{}, nil, map[string]string{}
}

// trouble makes the calls for an order "unanswered" or "throttled".
func (b *bank) trouble(order, how string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.troubles[order] = how
}

func (b *bank) mend() {
	b.mu.Lock()
	defer b.mu.Unlock()
	clear(b.troubles)
}

func (b *bank) charged() []item {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.charges
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	b.mu.Lock()
	defer b.mu.Unlock()
	charge := item{Consumer: r.FormValue("for"), Kind: charged, ID: r.FormValue("order"), Cents: r.FormValue("amount")}
	key, request, trouble := r.Header.Get("Idempotency-Key"), r.Form.Encode(), ""
	if r.FormValue("waits") == "true" {
		trouble = b.troubles[charge.ID]
	}
	switch first := b.requests[key]; {
	case trouble == "throttled":
		http.Error(w, `{"error":{"type":"invalid_request_error","code":"rate_limit"}}`, http.StatusTooManyRequests)
		return
	case first == "":
		b.requests[key], b.charges = request, append(b.charges, charge)
	case first != request:
		http.Error(w, `{"error":{"type":"idempotency_error"}}`, http.StatusBadRequest)
		return
	default:
		w.Header().Set("Idempotent-Replayed", "true")
	}
	if trouble == "unanswered" {
		panic(http.ErrAbortHandler)
	}
	fmt.Fprint(w, `{"status":"succeeded"}`)
}
