// Package redisd runs a real Redis on loopback, which saves each command to its folder.
package redisd

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

const startTimeout = 3 * time.Minute

// Config says where a server keeps its data and listens.
type Config struct {
	// Dir is the folder for its data; a server that is started again there has them again.
	// Required.
	Dir string
	// Port is the loopback port. Defaults to a random one.
	Port int
}

// Server is a running server.
type Server struct {
	process *daemon.Process
	port    int
}

// Start starts a server and waits until it answers.
func Start(ctx context.Context, config Config) (*Server, error) {
	if config.Dir == "" {
		return nil, errors.New("start Redis: Dir: missing")
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	program, err := exec.LookPath("redis-server")
	if err != nil {
		return nil, fmt.Errorf("start Redis: it is not installed (Debian: apt-get install redis-server): %w", err)
	}
	if config.Port == 0 {
		if config.Port, err = daemon.FreePort(ctx); err != nil {
			return nil, fmt.Errorf("start Redis: %w", err)
		}
	}
	process, err := daemon.Start(ctx, daemon.Config{
		Path: program, Dir: config.Dir,
		Ready: func(ctx context.Context) error { return Answers(ctx, address(config.Port)) },
		Args: []string{
			"--port", strconv.Itoa(config.Port), "--bind", "127.0.0.1", "--dir", config.Dir,
			"--appendonly", "yes", "--appendfsync", "always", "--save", "",
		},
	})
	if err != nil {
		return nil, fmt.Errorf("start Redis: %w", err)
	}
	return &Server{process, config.Port}, nil
}

// Answers asks the server at an address, as in redis://user:password@host:port, for its PONG. It does
// without a client, which takes longer to compile than all else here.
func Answers(ctx context.Context, address string) error {
	at, err := url.Parse(address)
	if err != nil {
		return err
	}
	var dialer interface {
		DialContext(ctx context.Context, network, address string) (net.Conn, error)
	} = new(net.Dialer)
	if at.Scheme == "rediss" {
		dialer = new(tls.Dialer)
	}
	host, port := cmp.Or(at.Hostname(), "localhost"), cmp.Or(at.Port(), "6379")
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return err
	}
	defer conn.Close()
	if limit, limited := ctx.Deadline(); limited {
		_ = conn.SetDeadline(limit) // or the next line fails, too
	}
	said := bufio.NewReader(conn)
	ask := func(words ...string) error {
		command := fmt.Sprintf("*%d\r\n", len(words))
		for _, word := range words {
			command += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
		}
		if _, err := io.WriteString(conn, command); err != nil {
			return err
		}
		answer, err := said.ReadString('\n')
		if err == nil && !strings.HasPrefix(answer, "+") {
			err = errors.New(strings.TrimSpace(answer))
		}
		return err
	}
	if password, given := at.User.Password(); given {
		login := []string{"AUTH", password}
		if user := at.User.Username(); user != "" {
			login = []string{"AUTH", user, password}
		}
		if err := ask(login...); err != nil {
			return err
		}
	}
	return ask("PING")
}

// URL is the server's address.
func (s *Server) URL() string { return address(s.port) }

func address(port int) string { return fmt.Sprintf("redis://127.0.0.1:%d/0", port) }

// Port is the server's loopback port.
func (s *Server) Port() int { return s.port }

// Stop stops the server in order.
func (s *Server) Stop() { s.process.Stop() }

// Kill ends the server as a power cut would.
func (s *Server) Kill() { s.process.Kill() }
