package embedpg

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"

	"github.com/jackc/pgx/v5"
)

// DSNVariable names the environment variable with the address of a server to use.
const DSNVariable = "ONCEBOX_POSTGRES_DSN"

// Config configures a server. The zero Config gives a fast server that is not durable.
type Config struct {
	// Own starts a private server even if the environment names one, for tests that stop or reconfigure it.
	Own bool
	// Durable keeps fsync, synchronous_commit and full_page_writes on, as in production.
	Durable bool
	// Settings are further server settings, by name.
	Settings map[string]string
	// Fallbacks are tried in order when this machine has no server binaries.
	Fallbacks []Fallback
}

// Fallback is another way to obtain a server.
type Fallback struct {
	// Name says what is tried, as in "Docker".
	Name string
	// Find locates or starts a server. It must respect ctx.
	Find func(ctx context.Context) (Found, error)
}

// Found is what a [Fallback] came up with: either a running server or binaries.
type Found struct {
	// DSN is the address of a running server, and Stop ends it.
	DSN  string
	Stop func()
	// Binaries is a folder with initdb and postgres.
	Binaries string
}

// Server is a Postgres to work with.
type Server struct {
	// DSN is its address as a URL or key-value string. The user is a superuser, except
	// perhaps on a server that was named by the environment.
	DSN string
	// Source says where the server came from, for people.
	Source string

	local *cluster // nil unless this process has started it from binaries
	once  sync.Once
	stop  func()
}

// Binaries returns the folder with the server's programs, or "" if this process has not started it from any.
func (s *Server) Binaries() string {
	if s.local == nil {
		return ""
	}
	return s.local.bin
}

// Stop ends a server that Start started, and removes its folder. It leaves a server that
// the environment named alone. Further calls do nothing.
func (s *Server) Stop() {
	s.once.Do(func() {
		if s.stop != nil {
			s.stop()
		}
	})
}

// Start finds or starts a server. ctx bounds the start only.
func Start(ctx context.Context, config Config) (*Server, error) {
	if dsn := os.Getenv(DSNVariable); dsn != "" && !config.Own {
		if err := answers(ctx, dsn); err != nil {
			return nil, fmt.Errorf("%s names a server that does not answer: %w; fix it or unset the variable", DSNVariable, err)
		}
		return &Server{DSN: dsn, Source: DSNVariable}, nil
	}
	remedy := "Install one (Debian: apt-get install postgresql)"
	var tried []error
	if !config.Own {
		remedy += ", or set " + DSNVariable + " to the address of a server"
		tried = append(tried, fmt.Errorf("%s: not set", DSNVariable))
	}
	bin, err := findBinaries(ctx)
	if err == nil {
		return startLocal(ctx, bin, config, initialize)
	}
	tried = append(tried, fmt.Errorf("local binaries: %w", err))
	for _, fallback := range config.Fallbacks {
		server, err := startFallback(ctx, fallback, config)
		if err == nil {
			return server, nil
		}
		tried = append(tried, fmt.Errorf("%s: %w", fallback.Name, err))
	}
	return nil, fmt.Errorf("no Postgres could be had. %s. What was tried:\n%w", remedy, errors.Join(tried...))
}

func startFallback(ctx context.Context, fallback Fallback, config Config) (*Server, error) {
	found, err := fallback.Find(ctx)
	if err != nil {
		return nil, err
	}
	if found.Binaries != "" {
		return startLocal(ctx, found.Binaries, config, initialize)
	}
	return &Server{DSN: found.DSN, Source: fallback.Name, stop: found.Stop}, nil
}

func answers(ctx context.Context, dsn string) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	return conn.Close(ctx)
}
