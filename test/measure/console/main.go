// Command console measures the console over HTTP, with a million dead letters of 50 consumers. Run `make bench/console`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store/postgres"
)

type settings struct {
	letters, rounds int
	watch           time.Duration
}

func main() {
	var s settings
	flag.IntVar(&s.letters, "letters", 1_000_000, "dead letters, at least 1000")
	flag.IntVar(&s.rounds, "rounds", 21, "how often each figure is measured")
	flag.DurationVar(&s.watch, "watch", 10*time.Second, "how long 20 tabs stay open")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Getenv("ONCEBOX_POSTGRES_DSN"), s, os.Stdout)
	stop()
	if err != nil {
		log.Fatalln("bench:", err)
	}
}

func run(ctx context.Context, dsn string, s settings, out io.Writer) (err error) {
	config, err := pgxpool.ParseConfig(dsn)
	if dsn == "" || err != nil {
		return errors.New("ONCEBOX_POSTGRES_DSN names no database; run `make bench/console`")
	}
	if s.letters < 1000 || s.rounds < 1 {
		return errors.New("-letters is at least 1000, and -rounds at least 1")
	}
	b := &bench{settings: s, table: tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)}
	config.MaxConns, config.ConnConfig.DialFunc = 2, b.trips.Dial(config.ConnConfig.DialFunc)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		return err
	}
	defer pool.Close()
	schema := fmt.Sprint("console_", time.Now().UnixNano())
	defer func() {
		_, dropErr := pool.Exec(context.WithoutCancel(ctx), `DROP SCHEMA IF EXISTS `+schema+` CASCADE`)
		err = errors.Join(err, dropErr)
	}()
	fmt.Fprintf(out, "%d dead letters of %d consumers, %d rounds; a million take about a minute to store\n\n", s.letters, consumers, s.rounds)
	if err := pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error { return fill(ctx, conn.Conn(), schema, s.letters) }); err != nil {
		return err
	}
	if b.Store, err = postgres.New(pool, postgres.Config{Schema: schema}); err != nil {
		return err
	}
	return b.measure(ctx)
}
