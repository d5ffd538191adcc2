// Package redisd runs a real Redis or Valkey on loopback, which saves each command to its folder: one server, a primary with
// replicas and a Sentinel, or a cluster.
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
	// Program is the server's, such as that of [Valkey]. Defaults to redis-server.
	Program string
	// Settings are further arguments, as in "--maxmemory", "1mb". They override the defaults.
	Settings []string
}

func (c Config) program() string { return cmp.Or(c.Program, "redis-server") }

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
	program, err := exec.LookPath(config.program())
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
		Args: append([]string{
			"--port", strconv.Itoa(config.Port), "--bind", "127.0.0.1", "--dir", config.Dir,
			"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0",
		}, config.Settings...),
	})
	if err != nil {
		return nil, fmt.Errorf("start Redis: %w", err)
	}
	return &Server{process, config.Port}, nil
}

// Answers asks the server at an address, as in redis://user:password@host:port, for its PONG.
func Answers(ctx context.Context, address string) error {
	_, err := command(ctx, address, "PING")
	return err
}

// Do sends a command whose reply is a text or a number.
func (s *Server) Do(ctx context.Context, words ...string) (string, error) {
	return command(ctx, s.URL(), words...)
}

// command does without a client, which takes longer to compile than all else here.
func command(ctx context.Context, address string, words ...string) (string, error) {
	at, err := url.Parse(address)
	if err != nil {
		return "", err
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
		return "", err
	}
	defer conn.Close()
	if limit, limited := ctx.Deadline(); limited {
		_ = conn.SetDeadline(limit) // or the next line fails, too
	}
	said := bufio.NewReader(conn)
	if password, given := at.User.Password(); given {
		login := []string{"AUTH", password}
		if user := at.User.Username(); user != "" {
			login = []string{"AUTH", user, password}
		}
		if _, err := exchange(conn, said, login); err != nil {
			return "", err
		}
	}
	return exchange(conn, said, words)
}

func exchange(to io.Writer, said *bufio.Reader, words []string) (string, error) {
	request := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	if _, err := io.WriteString(to, request); err != nil {
		return "", err
	}
	line, err := said.ReadString('\n')
	if line = strings.TrimSpace(line); err != nil || line == "" || !strings.ContainsAny(line[:1], "+:$") {
		return "", cmp.Or(err, errors.New(line))
	}
	size, _ := strconv.Atoi(line[1:]) // only a text of several lines has one
	if line[0] != '$' || size < 0 {
		return line[1:], nil
	}
	text := make([]byte, size+len("\r\n"))
	_, err = io.ReadFull(said, text)
	return string(text[:size]), err
}

// Address is the server's host and port.
func (s *Server) Address() string { return fmt.Sprint("127.0.0.1:", s.port) }

// URL is the server's address.
func (s *Server) URL() string { return address(s.port) }

func address(port int) string { return fmt.Sprintf("redis://127.0.0.1:%d/0", port) }

// Port is the server's loopback port.
func (s *Server) Port() int { return s.port }

// Stop stops the server in order.
func (s *Server) Stop() { s.process.Stop() }

// Kill ends the server as a power cut would.
func (s *Server) Kill() { s.process.Kill() }

// Freeze stops the server's process, or lets it go on.
func (s *Server) Freeze(frozen bool) error { return s.process.Freeze(frozen) }
