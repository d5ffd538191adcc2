//go:build unix

// Command reconcile measures the time and the peak memory of `oncebox reconcile`: a statement in each
// format against as many stored calls. Each statement lacks one payment, which has to be found.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/migrations"
)

// schema holds everything a run makes; it is dropped at the end.
const schema = "oncebox_reconcile_bench"

// fill stores completed records with a call each. Key and reference are as [format.write] has them.
const fill = `
SET search_path = ` + schema + `;
INSERT INTO consumer (shadow, retention, name) VALUES (false, '7 days', 'billing');
INSERT INTO idempotency_store (claim_id, consumer, scope, idempotency_key, status, completed_at, expires_at)
SELECT md5('claim' || n)::uuid, 1, '*', 'order-' || n, 'COMPLETED', now() - interval '1 day', now() + interval '6 days'
FROM generate_series(0, $rows) AS n;
INSERT INTO provider_key (claim_id, first_at, generation, pending, provider, step, operation, provider_key, known, parameters,
                          reference, repeat_window, success_window)
SELECT md5('claim' || n)::uuid, now() - interval '1 day', 1, 0, 'bench', 'charge', 'POST /*/payments', md5(n::text), 'completed', sha256(''),
       upper(right(md5(n::text), 26)), '23 hours', '23 hours'
FROM generate_series(0, $rows) AS n`

func main() {
	rows := flag.Int("rows", 1_000_000, "rows of a statement, and stored calls")
	only := flag.String("only", "", "only the formats with this in their names")
	command := flag.String("command", ".bin/oncebox", "the program to measure")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *command, *only, *rows)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "reconcile:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, command, only string, rows int) error {
	dsn := os.Getenv("ONCEBOX_POSTGRES_DSN")
	if dsn == "" {
		return errors.New("ONCEBOX_POSTGRES_DSN is not set; `make bench/reconcile` starts a server")
	}
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	const drop = `DROP SCHEMA IF EXISTS ` + schema + ` CASCADE`
	defer func() { // also after an interrupt
		_, _ = conn.Exec(context.WithoutCancel(ctx), drop)
		_ = conn.Close(ctx)
	}()
	if _, err := conn.Exec(ctx, drop); err != nil {
		return err
	}
	if err := migrations.Up(ctx, conn, migrations.Options{Schema: schema}); err != nil {
		return err
	}
	for _, sql := range []string{strings.ReplaceAll(fill, "$rows", strconv.Itoa(rows)), `VACUUM ANALYZE idempotency_store, provider_key`} {
		if _, err := conn.Exec(ctx, sql); err != nil {
			return err
		}
	}
	fmt.Printf("%18s  file MB  seconds  CPU seconds here  peak MB\n", strconv.Itoa(rows)+" rows")
	for _, one := range formats {
		if !strings.Contains(one.name, only) {
			continue
		}
		if err := measure(ctx, command, one, rows); err != nil {
			return fmt.Errorf("%s: %w", one.name, err)
		}
	}
	return nil
}

func measure(ctx context.Context, command string, of format, rows int) error {
	file, err := os.CreateTemp("", "statement")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	size, err := of.write(file, rows)
	if err = errors.Join(err, file.Close()); err != nil {
		return err
	}
	began := time.Now()
	process := exec.CommandContext(ctx, command, "reconcile", "--schema", schema, "--provider", "bench", "--json",
		"--export", file.Name(), "--until", began.Add(-time.Hour).Format(time.RFC3339))
	var notes bytes.Buffer
	process.Stderr = &notes
	out, ended := process.Output() // with status 3, for the payment that is missing
	var seen struct {
		Compared int
		Counts   map[string]int
	}
	if json.Unmarshal(out, &seen) != nil || seen.Compared != rows+1 || !maps.Equal(seen.Counts, map[string]int{"missing": 1}) {
		return errors.Join(fmt.Errorf("found %+v: %s", seen, &notes), ended)
	}
	state := process.ProcessState
	peak := state.SysUsage().(*syscall.Rusage).Maxrss
	if runtime.GOOS != "darwin" { // which counts in bytes
		peak *= 1024
	}
	fmt.Printf("%18s  %7d  %7.1f  %16.1f  %7d\n", of.name, size/1e6, time.Since(began).Seconds(), (state.UserTime() + state.SystemTime()).Seconds(), peak/1e6)
	return nil
}
