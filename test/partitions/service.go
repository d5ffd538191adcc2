//go:build linux

package main

// The service under test: the quick start's program, with an ordering key on the order.

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/amqp"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/broker/nats"
)

type OrderPlaced struct {
	ID      int `json:"id" once:"key"`
	Account int `json:"account" once:"order"`
	Cents   int `json:"cents" once:"same"`
}

type Invoiced struct {
	ID      int `json:"id" once:"key"`
	Account int `json:"account" once:"order"`
}

func need(variable string) string {
	value := os.Getenv(variable)
	if value == "" {
		log.Fatal(variable, " is not set")
	}
	return value
}

func serve() {
	name, address, trap := need("RIG_NAME"), need("RIG_ADDRESS"), need("RIG_TRAP")
	create := os.Getenv("RIG_CREATE") == "true"
	s := oncebox.New(oncebox.Postgres(need("ONCEBOX_POSTGRES_DSN")), oncebox.Config{
		Broker: map[string]broker.Broker{
			"kafka":    kafka.Broker{Addresses: address, Create: create},
			"nats":     nats.Broker{URL: address, Create: create},
			"rabbitmq": amqp.Broker{URL: address, Create: create},
		}[need("RIG_BROKER")],
		Listen: need("RIG_LISTEN"),
	})
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, tx pgx.Tx, o OrderPlaced) error {
		if _, err := tx.Exec(ctx, `INSERT INTO invoice (id, process) VALUES ($1, $2)`, o.ID, name); err != nil {
			return err
		}
		if os.Rename(trap, trap+".sprung") == nil { // the rig wants to catch one handler within its transaction
			_ = os.WriteFile(trap+".id", fmt.Append(nil, o.ID), 0o644)
			time.Sleep(3 * time.Second)
		}
		return oncebox.Publish(ctx, "invoices", Invoiced{o.ID, o.Account})
	})
	if create {
		oncebox.Handle(s, "refunding", "refunds", func(context.Context, pgx.Tx, OrderPlaced) error { return nil })
	}
	if err := s.Run(context.Background()); err != nil {
		log.Fatal(err)
	}
}
