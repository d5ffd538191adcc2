package oncebox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/patient"
	"github.com/oncebox/oncebox/internal/text/mistake"
)

// server is a call of Serve.
type server struct {
	address string
	handler http.Handler
}

func (r *run) listen(ctx context.Context) (err error) {
	var config net.ListenConfig
	var wrong []error
	if r.config.Listen != "" {
		r.operators, err = config.Listen(ctx, "tcp", r.config.Listen)
		wrong = append(wrong, mistake.Within("Listen", err))
	}
	for _, one := range r.servers {
		listener, err := config.Listen(ctx, "tcp", one.address)
		r.listeners, wrong = append(r.listeners, listener), append(wrong, mistake.Within("Serve", err))
	}
	return errors.Join(wrong...)
}

// serveOperators serves probes, metrics and the console until stop is called.
func (r *run) serveOperators(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := r.serve(ctx, r.operators, r.monitor.mux); err != nil {
			r.config.Logger.ErrorContext(ctx, "probes and metrics are no longer served", "error", err)
		}
	})
	return func() { cancel(); serving.Wait() }
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, host)
}

// serve serves until ctx ends, and then waits for running requests.
func (r *run) serve(ctx context.Context, listener net.Listener, handler http.Handler) error {
	const patience = 10 * time.Second
	server := &http.Server{
		Handler: handler, ReadHeaderTimeout: patience, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(r.config.Logger.Handler(), slog.LevelWarn),
	}
	ended := make(chan error, 1)
	go func() { ended <- patient.Serve(server, listener) }()
	select {
	case err := <-ended:
		return fmt.Errorf("serve %s: %w", listener.Addr(), err)
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	if server.Shutdown(ctx) != nil {
		_ = server.Close() // their clients will retry
	}
	return nil
}
