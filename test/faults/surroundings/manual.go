package main

import (
	"context"
	"fmt"
	"regexp"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/test/faults/surroundings/restoring"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/trouble"
)

// A restore that holds heldPayments takes at most mostCommands of oncebox.
const heldPayments, mostCommands = 200, 5

// playProcedure restores a dump in another cluster after the provider's window. Three in four of the held payments were made.
func playProcedure(ctx context.Context) (found result, err error) {
	orders := func(name string, count int) (all []restoring.Order) {
		ways := []restoring.Way{restoring.ByMessage, restoring.ByDelay, restoring.ByEndpoint, restoring.ByGuard, restoring.ByPurchase}
		for i := range count {
			all = append(all, restoring.Order{ID: fmt.Sprint(name, i), Way: ways[i%len(ways)]})
		}
		return all
	}
	story := restoring.Story{Before: orders("kept", 10), Lost: orders("lost", heldPayments*3/4), Down: orders("new", heldPayments/4)}
	command, remove, err := restoring.BuildCommand(ctx)
	if err != nil {
		return found, err
	}
	defer remove()
	nats, err := trouble.StartBroker(ctx, brokers.NATS)
	if err != nil {
		return found, err
	}
	defer nats.Close()
	var servers [2]*embedpg.Server
	for i := range servers {
		if servers[i], err = embedpg.Start(ctx, embedpg.Config{Own: true}); err != nil {
			return found, err
		}
		defer servers[i].Stop()
	}
	if err := prepareShop(ctx, servers[0].DSN); err != nil {
		return found, err
	}
	var over time.Time
	backup := func(ctx context.Context, _ string) (func(context.Context) (string, error), error) {
		dump, err := runClient(ctx, servers[0], nil, "pg_dump", "--format=custom")
		return func(ctx context.Context) (string, error) {
			_, err := runClient(ctx, servers[1], dump, "pg_restore", "--exit-on-error")
			over = time.Now()
			return servers[1].DSN, err
		}, err
	}
	ended, err := restoring.Play(ctx, story, restoring.Stage{Shop: servers[0].DSN, NATS: nats.Owner.NATS, Command: command, Backup: backup, Patience: patience})
	switch {
	case err != nil:
		return found, err
	case ended.Stalled != "" || ended.Commands > mostCommands:
		return found, fmt.Errorf("after %d commands %q: %s", ended.Commands, regexp.MustCompile(`(?m)^\$ oncebox \w+ \S+`).FindAllString(ended.Log, -1), ended.Faults())
	}
	return result{orders: ended.Payments, lost: len(ended.Vanished) + len(ended.Undone), doubled: len(ended.Doubled), back: time.Since(over)}, nil
}

func prepareShop(ctx context.Context, address string) error {
	conn, err := pgx.Connect(ctx, address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close(ctx) }()
	if err := migrations.Up(ctx, conn, migrations.Options{}); err != nil {
		return err
	}
	_, err = conn.Exec(ctx, restoring.Tables)
	return err
}
