package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/oncebox/oncebox/internal/testing/daemon"
)

// commandTimeout is long for each command of the page.
const commandTimeout = 5 * time.Minute

// answer runs a command of the page when the shop has come to rest. Those that begin with "shop" are
// what happens to it; all others are for a shell.
func (s *shop) answer(ctx context.Context, command string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if err := until(ctx, "shop rests", func() (bool, error) { return s.rests(ctx) }); err != nil {
		return "", err
	}
	if words := strings.Fields(command); words[0] == "shop" {
		return s.happen(ctx, append(words[1:], "", ""))
	}
	shell := exec.CommandContext(ctx, "sh", "-c", command)
	shell.Env = append(os.Environ(), dsnVariable+"="+s.dsn, "ONCEBOX_OPERATOR=ada", "PATH="+s.dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	said, err := shell.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 3 { // something was found
		err = nil
	}
	if err != nil {
		return "", fmt.Errorf("%w\n%s", err, said)
	}
	return string(said), nil
}

func (s *shop) happen(ctx context.Context, words []string) (said string, err error) {
	switch what, of := words[0], words[1]; what {
	case "start":
		err = s.start(ctx, of)
	case "kill":
		s.processes[of].Kill()
		delete(s.processes, of)
	case "sell", "refund":
		err = s.order(ctx, what, of)
	case "widen":
		err = s.setStream(ctx, of, -1)
	case "later":
		err = s.later(ctx, of)
	case "alerts":
		said, err = s.alerts.firing(ctx)
	default:
		err = errors.New("no such command")
	}
	return said, err
}

func (s *shop) start(ctx context.Context, name string) (err error) {
	if s.started[name], err = s.store.Now(ctx); err != nil {
		return err
	}
	dir := filepath.Join(s.dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	address := fmt.Sprint("127.0.0.1:", s.port)
	s.processes[name], err = daemon.Start(ctx, daemon.Config{
		Path: program, Dir: dir,
		Env: []string{processVariable + "=" + name, dsnVariable + "=" + s.dsn, brokerVariable + "=" + s.broker.URL(), metricsVariable + "=" + address},
		Ready: func(ctx context.Context) error {
			if name != "worker" {
				return nil // the shop does not rest before it has done something
			}
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
			if err != nil {
				return err
			}
			answer, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			return answer.Body.Close()
		},
	})
	return err
}

// order has customers buy things, or bring them back. Each order is sent twice, as producers do that
// got no answer.
func (s *shop) order(ctx context.Context, what, count string) error {
	number, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	kind := invoices
	if what == "refund" {
		kind = refunds
	}
	for range number {
		s.sold++
		for range 2 {
			order := nats.NewMsg(orders)
			order.Header.Set("order_id", fmt.Sprint("order-", s.sold))
			order.Header.Set(kindHeader, kind)
			if _, err := s.js.PublishMsg(ctx, order); err != nil {
				return err
			}
		}
	}
	return nil
}

// later makes all that was noted in the database so much older.
func (s *shop) later(ctx context.Context, long string) error {
	by, err := time.ParseDuration(long)
	if err != nil {
		return err
	}
	for _, sql := range []string{
		`UPDATE oncebox.sweep SET done_at = done_at - make_interval(secs => $1)`,
		`UPDATE oncebox.outbox SET at = at - make_interval(secs => $1)`,
	} {
		if _, err := s.pool.Exec(ctx, sql, by.Seconds()); err != nil {
			return err
		}
	}
	for name, at := range s.started {
		s.started[name] = at.Add(-by)
	}
	return nil
}
