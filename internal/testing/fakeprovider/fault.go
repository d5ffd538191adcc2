package fakeprovider

import (
	"slices"
	"sync"
)

// Fault is what goes wrong with one request.
type Fault string

// The faults.
const (
	// LoseRequest: the connection breaks before the provider does anything.
	LoseRequest Fault = "lose request"
	// LoseAnswer: the provider does its work, and then the connection breaks.
	LoseAnswer Fault = "lose answer"
	// HangUp: the provider does its work, and then closes the connection without a byte of an
	// answer. Some clients send such a request again by themselves.
	HangUp Fault = "hang up"
	// ChargeAndBreak: the provider does its work, and then answers with an internal error.
	ChargeAndBreak Fault = "charge and break"
	// Decline: the card is declined.
	Decline Fault = "decline"
	// Invalid: a validation error, which is not stored under the key.
	Invalid Fault = "invalid"
	// Refuse: the input is refused after work has begun. Providers that store failures replay it.
	Refuse Fault = "refuse"
	// Transient: an internal error which is not stored under the key. Some providers say so in a header.
	Transient Fault = "transient"
	// BadGateway: the provider does its work, and a gateway in front of it answers with 502.
	BadGateway Fault = "bad gateway"
	// Unauthorized: the credentials are refused.
	Unauthorized Fault = "unauthorized"
	// Throttle: too many requests, with a Retry-After of 7 seconds.
	Throttle Fault = "throttle"
	// Break: an internal error before anything is done. Providers that store failures replay it.
	Break Fault = "break"
	// KeysDown: the provider can't look up keys, and does nothing.
	KeysDown Fault = "keys down"
)

// Plan applies the faults to the next requests for intent, one each. An empty intent matches any request.
func (s *Server) Plan(intent string, faults ...Fault) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plans[intent] = append(s.plans[intent], faults...)
}

// next is the fault of a request for intent, or none.
func (s *Server) next(intent string) Fault {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, whose := range []string{intent, ""} {
		if plan := s.plans[whose]; len(plan) > 0 {
			s.plans[whose] = plan[1:]
			return plan[0]
		}
	}
	return ""
}

// Hold blocks a request in mid-processing until Release is called.
type Hold struct {
	// Reached is closed when the request hangs.
	Reached chan struct{}

	intent   string
	taken    bool // guarded by the server
	released chan struct{}
	once     sync.Once
}

// Hold lets the next request for intent hang before it charges.
func (s *Server) Hold(intent string) *Hold {
	hold := &Hold{Reached: make(chan struct{}), intent: intent, released: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holds = append(s.holds, hold)
	return hold
}

// Release lets the request go on.
func (h *Hold) Release() { h.once.Do(func() { close(h.released) }) }

// hang waits for the first hold that is there for intent.
func (s *Server) hang(intent string) {
	s.mu.Lock()
	at := slices.IndexFunc(s.holds, func(hold *Hold) bool { return hold.intent == intent && !hold.taken })
	if at < 0 {
		s.mu.Unlock()
		return
	}
	hold := s.holds[at]
	hold.taken = true
	s.mu.Unlock()
	close(hold.Reached)
	<-hold.released
}
