package fakeprovider

import (
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup/provider"
)

// IntentHeader names the business intent of a request.
const IntentHeader = "Fake-Intent"

// Config is the configuration of a server. The zero value works.
type Config struct {
	// Address is where Start listens. Defaults to a free port on 127.0.0.1.
	Address string
	// OnCharge is called after a charge and before its answer, which is the moment to kill the client. Optional.
	OnCharge func(Charge)
	// Status is that of a charge in answers. Defaults to pending, and to completed in a replay of the current state.
	Status string
}

// Server is a fake provider. It is safe for concurrent use.
type Server struct {
	// URL is where a started server listens, without a slash at its end.
	URL string

	profile provider.Profile
	config  Config
	dialect dialect
	http    *http.Server
	stopped chan struct{} // closed when a started server has ended

	mu      sync.Mutex // guards the rest
	ahead   time.Duration
	keys    map[string]*memory
	charges []Charge
	calls   map[string]int
	plans   map[string][]Fault
	holds   []*Hold
}

// New returns a server that does not listen: use its Handler.
func New(profile provider.Profile, config Config) *Server {
	if config.OnCharge == nil {
		config.OnCharge = func(Charge) {}
	}
	return &Server{
		profile: profile, config: config, dialect: dialectOf(profile.Name),
		keys: make(map[string]*memory), calls: make(map[string]int), plans: make(map[string][]Fault),
	}
}

// Start returns a server that listens until Close.
func Start(profile provider.Profile, config Config) (*Server, error) {
	if config.Address == "" {
		config.Address = "127.0.0.1:0"
	}
	listener, err := net.Listen("tcp", config.Address) //nolint:noctx // returns at once
	if err != nil {
		return nil, fmt.Errorf("start fake provider: %w", err)
	}
	server := New(profile, config)
	server.URL = "http://" + listener.Addr().String()
	server.http = &http.Server{Handler: server.Handler(), ReadHeaderTimeout: time.Minute}
	server.stopped = make(chan struct{})
	go func() {
		defer close(server.stopped)
		_ = server.http.Serve(listener) // until Close
	}()
	return server, nil
}

// Close stops a started server and releases held requests. The charges stay readable.
func (s *Server) Close() {
	s.mu.Lock()
	for _, hold := range s.holds {
		hold.Release()
	}
	s.mu.Unlock()
	if s.http != nil {
		_ = s.http.Close()
		<-s.stopped
	}
}

// Handler serves the provider's API.
func (s *Server) Handler() http.Handler { return http.HandlerFunc(s.serve) }

// Advance moves the provider's clock: keys are forgotten when their window is over.
func (s *Server) Advance(by time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ahead += by
}

func (s *Server) now() time.Time { return time.Now().Add(s.ahead) }
