//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

func dsn(user string) string {
	return fmt.Sprintf("postgres://%s@%s:5432/shop?sslmode=disable", user, addressOf["pg"])
}

func work(name ...string) string {
	return filepath.Join(append([]string{need("RIG_WORK")}, name...)...)
}

func asPostgres(program string, args ...string) *exec.Cmd {
	return on("pg", nil, append([]string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups", filepath.Join(need("RIG_PGBIN"), program)}, args...)...)
}

func (r *rig) startPostgres() {
	r.postgres = start("postgres", asPostgres("postgres", "-D", work("data", "pg"), "-c", "listen_addresses="+addressOf["pg"], "-c", "port=5432",
		"-c", "unix_socket_directories=", "-c", "min_wal_size=2MB", "-c", "log_min_error_statement=panic"))
}

// setUpPostgres has the server's defaults. Its data and its log each have a small disk, which only the rig's processes see.
func (r *rig) setUpPostgres() {
	for _, disk := range []string{"data", "wal"} {
		must(os.Mkdir(work(disk), 0o777))
		run(exec.Command("mount", "-t", "tmpfs", "-o", "size=200m", "tmpfs", work(disk)))
	}
	run(asPostgres("initdb", "-D", work("data", "pg"), "-X", work("wal", "pg"), "--wal-segsize=1", "-A", "trust", "-U", "postgres", "-N"))
	must(os.WriteFile(work("data", "pg", "pg_hba.conf"), []byte("host all all 10.77.0.0/24 trust\n"), 0o600))
	r.startPostgres()
	ctx := context.Background()
	first, err := pgxpool.New(ctx, strings.Replace(dsn("postgres"), "/shop", "/postgres", 1))
	must(err)
	until(time.Minute, func() error { _, err := first.Exec(ctx, `CREATE DATABASE shop`); return err })
	first.Close()
	r.pool, err = pgxpool.New(ctx, dsn("postgres")+"&pool_max_conns=2&connect_timeout=3")
	must(err)
	run(r.command("migrate", "up"))
	setup := `CREATE ROLE shop LOGIN;
CREATE TABLE invoice (n bigserial PRIMARY KEY, id int, process text, at timestamptz DEFAULT clock_timestamp()); -- a double must show
GRANT ALL ON invoice, invoice_n_seq TO shop;` + run(r.command("migrate", "grants", "--role", "shop"))
	if r.checklist {
		setup += `; ALTER ROLE shop SET idle_in_transaction_session_timeout = '1min'`
	}
	_, err = r.pool.Exec(ctx, setup)
	must(err)
}

func (r *rig) command(args ...string) *exec.Cmd {
	return on("hub", []string{"ONCEBOX_POSTGRES_DSN=" + dsn("postgres")}, append([]string{"timeout", "30", work("oncebox")}, args...)...)
}

// ask returns the one text that a query gives, or its error.
func (r *rig) ask(query string, args ...any) (answer string) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := r.pool.QueryRow(ctx, query, args...).Scan(&answer); err != nil {
		return err.Error()
	}
	return answer
}

// fill writes to one of the rig's disks until it is full.
func fill(disk string) {
	file, err := os.Create(work(disk, "ballast"))
	must(err)
	defer file.Close()
	block := make([]byte, 1<<20)
	for range 256 {
		if _, err := file.Write(block); err != nil {
			return
		}
	}
	panic("the disk is not the rig's own")
}
