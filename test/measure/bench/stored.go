package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

const (
	// storedSchema has the claims that were there before.
	storedSchema = schema + "_stored"
	// retainedDays is how long claims are kept whose keys have a stable time. Each day has a table.
	retainedDays = 31
	// fillers is how many connections fill a table at once.
	fillers = 2
	// randomID is as good as gen_random_uuid() for this, in half the time.
	randomID = `encode(int8send(hashint8extended(n, 1)) || int8send(hashint8extended(n, 2)), 'hex')::uuid`
)

// reportStored prints how much slower claims are beside so many that are stored.
func reportStored(ctx context.Context, b *bed, claims int, duration time.Duration, out io.Writer) (err error) {
	defer func() { err = errors.Join(err, dropStored(context.WithoutCancel(ctx), b.pool)) }()
	began := time.Now()
	if err := fillStored(ctx, b.pool, claims); err != nil {
		return fmt.Errorf("store %d claims: %w", claims, err)
	}
	fmt.Fprintf(os.Stderr, "stored %d claims in %v; measuring for %v …\n", claims, time.Since(began).Round(time.Second), duration)
	st, err := postgres.New(b.pool, postgres.Config{Schema: storedSchema})
	if err != nil {
		return err
	}
	beside, err := newVariants(ctx, b.pool, st, 1)
	if err != nil {
		return err
	}
	pairs := [][2]variant{{b.variants[ordered], beside[ordered]}, {b.variants[random], beside[random]}}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(table, "\n%d connections, one kind at a time\tmessages a second\tbeside %d claims\tratio\tWAL bytes\tbeside them\t\n", b.size, claims)
	for _, pair := range pairs {
		one, err := b.inTurns(ctx, pair, duration/2)
		if err != nil {
			return err
		}
		fmt.Fprintf(table, "%s\t%.0f\t%.0f\t%.2f\t%.0f\t%.0f\t\n", pair[0].name, one[0].rate, one[1].rate, one[1].rate/one[0].rate, one[0].walBytes, one[1].walBytes)
	}
	return table.Flush()
}

// pace is how many messages of a variant go through in a second, and what each adds to the WAL.
type pace struct{ rate, walBytes float64 }

// inTurns runs two variants in turns of a slice.
func (b *bed) inTurns(ctx context.Context, pair [2]variant, duration time.Duration) (paces [2]pace, err error) {
	turns := max(1, int(duration/slice)/len(pair))
	var counts [2]float64
	for range turns {
		for i, v := range pair {
			before, err := b.walPosition(ctx)
			if err != nil {
				return paces, err
			}
			count, err := b.runFor(ctx, v, slice)
			if err != nil {
				return paces, err
			}
			after, err := b.walPosition(ctx)
			if err != nil {
				return paces, err
			}
			counts[i] += float64(count)
			paces[i].walBytes += after - before
		}
	}
	for i, count := range counts {
		paces[i].rate, paces[i].walBytes = count/(float64(turns)*slice.Seconds()), paces[i].walBytes/max(count, 1)
	}
	return paces, nil
}

// fillStored makes the tables with so many claims whose keys are random, and with those of today when as many
// have a stable time. The other days' tables are apart, and nobody looks there.
func fillStored(ctx context.Context, pool *pgxpool.Pool, claims int) error {
	if err := dropStored(ctx, pool); err != nil {
		return err
	}
	err := pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{Schema: storedSchema})
	})
	if err != nil {
		return err
	}
	now := time.Now()
	midnight := now.Truncate(24 * time.Hour) // in UTC
	today := fmt.Sprintf("inbox_day_%d", midnight.Unix()/86400%64)
	if err := fillTable(ctx, pool, "inbox", randomID, claims); err != nil {
		return err
	}
	// The id of such a claim begins with its time in milliseconds, 12 digits long.
	perDay := max(claims/retainedDays, 1)
	inOrder := fmt.Sprintf(`(lpad(to_hex(%d + n * %d / %d), 12, '0') || right(md5(n::text), 20))::uuid`,
		midnight.UnixMilli(), now.Sub(midnight).Milliseconds(), perDay)
	if err := fillTable(ctx, pool, today, inOrder, perDay); err != nil {
		return err
	}
	_, err = pool.Exec(ctx, `CHECKPOINT`)
	return err
}

// fillTable writes the rows first and then the index, which is many times as fast. Nobody vacuums the table
// while it is measured.
func fillTable(ctx context.Context, pool *pgxpool.Pool, table, id string, claims int) error {
	name, key := pgx.Identifier{storedSchema, table}.Sanitize(), table+"_claim_once"
	if _, err := pool.Exec(ctx, `ALTER TABLE `+name+` DROP CONSTRAINT `+key+`, SET (autovacuum_enabled = off)`); err != nil {
		return err
	}
	filling, fillCtx := errgroup.WithContext(ctx)
	for i := range fillers {
		filling.Go(func() error {
			_, err := pool.Exec(fillCtx, `INSERT INTO `+name+` (consumer, claim_id) SELECT 1, `+id+` FROM generate_series($1::bigint, $2, $3) AS n`, i, claims-1, fillers)
			return err
		})
	}
	if err := filling.Wait(); err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL maintenance_work_mem = '1GB'`); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `ALTER TABLE `+name+` ADD CONSTRAINT `+key+` PRIMARY KEY (claim_id)`)
		return err
	})
}

func dropStored(ctx context.Context, pool *pgxpool.Pool) error {
	_, err := pool.Exec(ctx, `DROP SCHEMA IF EXISTS `+storedSchema+` CASCADE`)
	return err
}
