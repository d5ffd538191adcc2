package fakeprovider

import (
	"fmt"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"
)

// Charge is an effect that has taken place.
type Charge struct {
	ID string `json:"id"`
	// Intent is the intent that the test named, and Reference the field of that name in the request's body.
	Intent    string `json:"intent"`
	Reference string `json:"reference"`
	// Amount is the field of that name, in cents.
	Amount int `json:"amount"`
	// Key is the idempotency key that the request came with.
	Key string `json:"-"`
}

// Charges returns how many effects there were for each intent.
func (s *Server) Charges() map[string]int {
	counts := make(map[string]int)
	for _, charge := range s.Books() {
		counts[charge.Intent]++
	}
	return counts
}

// Books returns all charges in their order.
func (s *Server) Books() []Charge {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.charges)
}

// Calls returns how many requests with an effect arrived for each intent, however they ended.
func (s *Server) Calls() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.calls)
}

// charge books an effect.
func (s *Server) charge(asked request) Charge {
	s.mu.Lock()
	made := Charge{ID: fmt.Sprintf("pay_%d", len(s.charges)+1), Intent: asked.intent, Reference: asked.reference, Amount: asked.amount, Key: asked.key}
	s.charges = append(s.charges, made)
	s.mu.Unlock()
	s.config.OnCharge(made)
	return made
}

// lookUp serves queries for charges.
func (s *Server) lookUp(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	found := slices.DeleteFunc(s.Books(), func(charge Charge) bool {
		return charge.ID != path.Base(r.URL.Path) &&
			(!query.Has("intent") || charge.Intent != query.Get("intent")) &&
			(!query.Has("reference") || charge.Reference != query.Get("reference"))
	})
	write(w, answer{status: http.StatusOK, body: map[string]any{"charges": found}})
}

// StripeEvents returns charges of one euro as Stripe's events.
func StripeEvents(books []Charge) string {
	var lines strings.Builder
	lines.WriteString(`{"object": "event", "id": "evt_0", "type": "balance.available", "data": {"object": {"object": "balance"}}}` + "\n")
	for _, one := range books {
		fmt.Fprintf(&lines, `{"object": "event", "id": "evt_%s", "type": "charge.succeeded", "request": {"idempotency_key": %q}, `, one.ID, one.Key)
		fmt.Fprintf(&lines, `"data": {"object": {"id": %q, "object": "charge", "status": "succeeded", "amount": 100, "currency": "eur"}}}`+"\n", one.ID)
	}
	return lines.String()
}
