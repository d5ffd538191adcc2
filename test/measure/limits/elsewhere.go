//go:build unix

package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// inputsElsewhere are worked on by the command, or by Postgres.
func inputsElsewhere(command string) []input {
	const table = "idempotency_key,object,took_effect,note\n"
	reconcile := []string{command, "reconcile", "--schema", schema, "--provider", "bench", "--export", "table.csv", "--until", "2020-01-01T00:00:00Z"}
	return []input{
		{row: "`oncebox.yaml`", name: "actions", usual: 200, elsewhere: file{
			"oncebox.yaml", "actions:\n", "  charge-#:\n    money: customer\n    key: order #\n    calls: stripe\n",
		}.readBy(command, "design", "--allow-unmet")},
		{row: "report or statement", name: "rows", usual: 20_000, elsewhere: file{"table.csv", table, "key-#,ch_#,true,\n"}.readBy(reconcile...)},
		{row: "report or statement", name: "bytes of a row", usual: 400_000, elsewhere: file{"table.csv", table + "key,ch,true,", "x"}.readBy(reconcile...)},
		{row: "deferred messages of a consumer", name: "of one key", usual: 1000, elsewhere: deferAndFinish(func(int) int { return 1 })},
		{row: "deferred messages of a consumer", name: "of as many keys", usual: 1000, elsewhere: deferAndFinish(func(number int) int { return number })},
		{row: "form of the console", name: "bytes", usual: 3000, elsewhere: reveal(0, 1)},
		{row: "text that the console reveals", name: "bytes", usual: 6500, elsewhere: reveal(1, 0)},
	}
}

// file is a head and a part that is repeated. Each # in the part becomes its position.
type file struct{ name, head, part string }

// write does not hold the content in memory, since the peak of a child process includes its parent's.
func (f file) write(dir string, size int) error {
	made, err := os.Create(filepath.Join(dir, f.name)) //nolint:gosec // the folder is this program's
	if err != nil {
		return err
	}
	out := bufio.NewWriter(made)
	_, _ = out.WriteString(f.head) // Flush returns the error
	for position := range size {
		_, _ = out.WriteString(strings.ReplaceAll(f.part, "#", strconv.Itoa(position)))
	}
	return errors.Join(out.Flush(), made.Close())
}

// readBy runs a command in a folder with the file. Its memory is the peak of that process.
func (f file) readBy(command ...string) func(context.Context, int) (cost, error) {
	return func(ctx context.Context, size int) (_ cost, err error) {
		dir, err := os.MkdirTemp("", "limits")
		if err != nil {
			return cost{}, err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
		path, err := filepath.Abs(command[0])
		if err := errors.Join(err, f.write(dir, size)); err != nil {
			return cost{}, err
		}
		process := exec.CommandContext(ctx, path, command[1:]...) //nolint:gosec // the user has named it
		process.Dir, process.Env = dir, append(os.Environ(), "GOGC=100")
		if command[1] == "design" {
			process.Env = append(process.Env, dsnVariable+"=")
		}
		var notes strings.Builder
		process.Stderr = &notes
		const differences = 3 // no call is stored for the rows
		if err := process.Run(); err != nil && process.ProcessState.ExitCode() != differences {
			return cost{}, fmt.Errorf("%w: %s", err, &notes)
		}
		state := process.ProcessState
		peak := float64(state.SysUsage().(*syscall.Rusage).Maxrss)
		if runtime.GOOS != "darwin" { // only that counts in bytes
			peak *= 1024
		}
		return cost{seconds: (state.UserTime() + state.SystemTime()).Seconds(), peak: peak}, nil
	}
}

const (
	dsnVariable = "ONCEBOX_POSTGRES_DSN"
	schema      = "oncebox_limits"
	dropSchema  = `DROP SCHEMA IF EXISTS ` + schema + ` CASCADE`
)

// install makes the tables, and returns the function that drops them.
func install(ctx context.Context) (drop func() error, _ error) {
	if os.Getenv(dsnVariable) == "" {
		return nil, errors.New(dsnVariable + " is not set; `make bench/limits` starts a server")
	}
	conn, err := pgx.Connect(ctx, os.Getenv(dsnVariable))
	if err != nil {
		return nil, err
	}
	drop = func() error {
		_, err := conn.Exec(ctx, dropSchema)
		return errors.Join(err, conn.Close(ctx))
	}
	if _, err = conn.Exec(ctx, dropSchema); err == nil {
		err = migrations.Up(ctx, conn, migrations.Options{Schema: schema})
	}
	if err != nil {
		return nil, errors.Join(err, drop())
	}
	return drop, nil
}

// onPostgres measures work on a store. Client and server take turns, so the time that passes is the processor time of both.
// Its memory is that of this process, which has done nothing larger before.
func onPostgres(run func(ctx context.Context, st *postgres.Store, size int) error) func(context.Context, int) (cost, error) {
	return func(ctx context.Context, size int) (cost, error) {
		pool, err := pgxpool.New(ctx, os.Getenv(dsnVariable))
		if err != nil {
			return cost{}, err
		}
		defer pool.Close()
		st, err := postgres.New(pool, postgres.Config{Schema: schema})
		if err != nil {
			return cost{}, err
		}
		if _, err := pool.Exec(ctx, `TRUNCATE `+schema+`.inbox_deferred`); err != nil {
			return cost{}, err
		}
		began := time.Now()
		err = run(ctx, st, size)
		return cost{seconds: time.Since(began).Seconds(), peak: float64(heapPeak())}, err
	}
}

// deferAndFinish defers messages one by one, and then works them off.
func deferAndFinish(keyOf func(number int) int) func(context.Context, int) (cost, error) {
	of := store.Retrier{Consumer: store.Consumer{Name: "billing", Retention: time.Hour}, Topic: "orders"}
	idOf := func(number int) [16]byte {
		sum := sha256.Sum256(fmt.Append(nil, number))
		return [16]byte(sum[:])
	}
	return onPostgres(func(ctx context.Context, st *postgres.Store, size int) (err error) {
		for number := 1; number <= size && err == nil; number++ {
			_, err = st.Defer(ctx, store.Deferred{
				ID: idOf(number), ClaimID: idOf(number), Lane: idOf(keyOf(number)), Consumer: of.Consumer, Topic: of.Topic,
				MessageID: fmt.Sprint(number), Payload: make([]byte, 300),
			}, 0)
		}
		for left := size; left > 0 && err == nil; {
			var taken []store.Due
			if taken, _, err = st.TakeDeferred(ctx, of, 12, time.Minute); err == nil && len(taken) == 0 {
				err = fmt.Errorf("%d messages are never due", left)
			}
			for _, one := range taken {
				left, err = left-1, errors.Join(err, st.FinishDeferred(ctx, one))
			}
		}
		return err
	})
}

// reveal asks the console for a letter's payload 50 times, with a form that also has a field that means nothing. Payload
// and field have so many times the size.
func reveal(inPayload, inField int) func(context.Context, int) (cost, error) {
	return onPostgres(func(ctx context.Context, st *postgres.Store, size int) error {
		payload := strings.Repeat("x", inPayload*size)
		letter, unstored := bury(ctx, st, payload)
		desk, err := console.New(st, console.Config{
			Who: func(*http.Request) string { return "ada" }, May: func(string, console.Action) bool { return true },
		})
		form := url.Values{"page": {"letter"}, "id": {dedup.ClaimID(letter).String()}, "field": {strings.Repeat("x", inField*size)}}
		for i := 0; i < 50 && err == nil; i++ {
			request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/reveal", strings.NewReader(form.Encode()))
			request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			err = answers(desk, request, payload)
		}
		return errors.Join(unstored, err)
	})
}
