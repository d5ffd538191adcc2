package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
)

const lateRestore, wholeRestore = "restore-late", "restore-whole"

// In the first scene only the provider's keys protect. In the second it has forgotten them, and an operator decides each payment with
// the means of earlier releases. In the third the operator follows the manual.
var restores = []scene{
	{name: "restore", what: "a dump is restored; payments are replayed"},
	{name: lateRestore, what: "the same after the provider's window"},
	{name: wholeRestore, what: "the same for 200 payments, by five commands"},
}

// playRestore pays for orders before and after a dump, restores it in another cluster, and asks for all of them again.
func playRestore(ctx context.Context, late bool) (found result, err error) {
	fake, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	if err != nil {
		return found, err
	}
	defer fake.Close()
	dump, err := payAndDump(ctx, fake)
	if err != nil {
		return found, fmt.Errorf("before the restore: %w", err)
	}
	server, err := embedpg.Start(ctx, embedpg.Config{Own: true})
	if err != nil {
		return found, err
	}
	defer server.Stop()
	if _, err := runClient(ctx, server, dump, "pg_restore", "--exit-on-error"); err != nil {
		return found, err
	}
	over := time.Now()
	at, err := openTill(ctx, server.DSN, fake)
	if err != nil {
		return found, err
	}
	defer at.pool.Close()
	if late {
		fake.Advance(48 * time.Hour)
		for _, name := range payers {
			order := store.DistrustOrder{Consumer: name, Who: "operator", Why: "restored"}
			if name == byDo || name == byGuard { // their requests don't show their age
				order.For = time.Hour
			}
			if err := at.store.Distrust(ctx, order); err != nil {
				return found, err
			}
		}
	}
	orders := []string{"kept", "begun", "lost", "new"}
	if err := at.serve(ctx, orders...); err != nil {
		return found, fmt.Errorf("after the restore: %w", err)
	}
	found.back = time.Since(over)
	charges := fake.Charges()
	for _, name := range payers {
		for _, order := range orders {
			if name != byJob && charges[name+" "+order] == 0 {
				found.lost++
			}
		}
	}
	for _, times := range charges {
		found.orders, found.doubled = found.orders+1, found.doubled+times-1
	}
	return found, nil
}

// payAndDump returns a dump that has one order, the start of a saga for a second, and nothing of a third. All are paid.
func payAndDump(ctx context.Context, fake *fakeprovider.Server) ([]byte, error) {
	server, err := embedpg.Start(ctx, embedpg.Config{Own: true})
	if err != nil {
		return nil, err
	}
	defer server.Stop()
	conn, err := pgx.Connect(ctx, server.DSN)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	if err := migrations.Up(ctx, conn, migrations.Options{}); err != nil {
		return nil, err
	}
	at, err := openTill(ctx, server.DSN, fake)
	if err != nil {
		return nil, err
	}
	defer at.pool.Close()
	if err := at.serve(ctx, "kept"); err != nil {
		return nil, err
	}
	if _, err := at.checkout.Start(ctx, keyOf("begun"), "begun"); err != nil {
		return nil, err
	}
	dump, err := runClient(ctx, server, nil, "pg_dump", "--format=custom")
	if err != nil {
		return nil, err
	}
	return dump, at.serve(ctx, "begun", "lost")
}

// runClient runs a program of Postgres on the server's database, and returns its output.
func runClient(ctx context.Context, server *embedpg.Server, in []byte, program, flag string) ([]byte, error) {
	if beside, err := exec.LookPath(filepath.Join(server.Binaries(), program)); err == nil {
		program = beside
	}
	address, _, _ := strings.Cut(server.DSN, "?")
	var complaint bytes.Buffer
	command := exec.CommandContext(ctx, program, flag, "--dbname", address)
	command.Stdin, command.Stderr = bytes.NewReader(in), &complaint
	out, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", program, err, &complaint)
	}
	return out, nil
}

// resolve is an operator who looks each parked payment up at the provider, and completes or releases its record.
func (t *till) resolve(ctx context.Context) error {
	for _, name := range payers {
		open, err := t.store.Unresolved(ctx, name, time.Hour, 0, 100)
		if err != nil {
			return err
		}
		for _, one := range open {
			decision := store.Resolution{
				ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Verb: store.ResolveReopened, Retention: time.Hour, Who: "operator", Why: "has looked",
			}
			if t.fake.Charges()[name+" "+one.Key.Scope] > 0 {
				decision.Verb = store.ResolveCompleted
			}
			if err := t.store.Resolve(ctx, decision, nil); err != nil {
				return err
			}
		}
	}
	return nil
}
