package embedpg

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

// Halt shuts a server down, which ends its connections at once, and keeps its data for [Server.Resume]. This
// process must have started it, see [Config.Own].
func (s *Server) Halt(ctx context.Context) error {
	return s.local.run(ctx, "pg_ctl", "stop", "-D", s.local.data(), "-m", "fast", "-w")
}

// argument matches one of the command-line arguments that Postgres has saved.
var argument = regexp.MustCompile(`"([^"]*)"`)

// Resume restarts a halted server at its old address.
func (s *Server) Resume(ctx context.Context) error {
	written, err := os.ReadFile(filepath.Join(s.local.data(), "postmaster.opts"))
	if err != nil {
		return fmt.Errorf("resume postgres: %w", err)
	}
	var arguments []string
	for _, one := range argument.FindAllStringSubmatch(string(written), -1) {
		arguments = append(arguments, one[1])
	}
	if len(arguments) == 0 {
		return errors.New("resume postgres: it has noted no arguments")
	}
	s.local.process, err = daemon.Start(ctx, daemon.Config{
		Path: filepath.Join(s.local.bin, "postgres"), Args: arguments, Dir: s.local.dir, Account: s.local.account,
		Signal: syscall.SIGQUIT, Ready: func(ctx context.Context) error { return answers(ctx, s.DSN) },
	})
	return err
}
