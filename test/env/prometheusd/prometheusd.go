// Package prometheusd runs a real Prometheus on loopback.
package prometheusd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/test/env/programs"
)

const startTimeout = 3 * time.Minute

// Config says what a server scrapes, and where it keeps its data and listens.
type Config struct {
	// Dir is the folder for its data and its configuration. Files that Settings names are looked for
	// there. Required.
	Dir string
	// Settings are its configuration, as in prometheus.yml. Required.
	Settings []byte
	// Port is the loopback port. Defaults to a random one.
	Port int
}

// Server is a running server.
type Server struct {
	process *daemon.Process
	port    int
}

// Start starts a server and waits until it answers queries.
func Start(ctx context.Context, config Config) (*Server, error) {
	if config.Dir == "" || len(config.Settings) == 0 {
		return nil, errors.New("start Prometheus: Dir or Settings: missing")
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	program, err := programs.Prometheus.Find()
	if err != nil {
		return nil, fmt.Errorf("start Prometheus: %w", err)
	}
	if config.Port == 0 {
		if config.Port, err = daemon.FreePort(ctx); err != nil {
			return nil, fmt.Errorf("start Prometheus: %w", err)
		}
	}
	settings := filepath.Join(config.Dir, "prometheus.yml")
	if err := os.WriteFile(settings, config.Settings, 0o600); err != nil {
		return nil, fmt.Errorf("start Prometheus: %w", err)
	}
	s := &Server{port: config.Port}
	s.process, err = daemon.Start(ctx, daemon.Config{
		Path: program, Dir: config.Dir, Ready: s.ready,
		Args: []string{
			"--config.file=" + settings, "--storage.tsdb.path=" + filepath.Join(config.Dir, "data"),
			fmt.Sprint("--web.listen-address=127.0.0.1:", config.Port), "--log.level=warn",
			"--enable-feature=exemplar-storage",
		},
	})
	if err != nil {
		return nil, fmt.Errorf("start Prometheus: %w", err)
	}
	return s, nil
}

func (s *Server) ready(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL()+"/-/ready", nil)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		return fmt.Errorf("it answers %s", answer.Status)
	}
	return nil
}

// URL is the server's address, without a slash at its end.
func (s *Server) URL() string { return fmt.Sprint("http://127.0.0.1:", s.port) }

// Stop stops the server in order.
func (s *Server) Stop() { s.process.Stop() }

// Kill ends the server as a power cut would.
func (s *Server) Kill() { s.process.Kill() }
