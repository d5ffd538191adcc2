// Command commands has a saga with typed steps, the receivers of its commands, and a job that only writes.
package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
)

type (
	Order   struct{ ID string }
	Reserve Order
	Release Order
	Mail    Order
	Paid    struct {
		ID string `json:"order_id" once:"key,nofingerprint"`
	}
)

func main() {
	s := oncebox.New(oncebox.Postgres(""), oncebox.Config{})
	checkout := oncebox.AddSaga(s, saga.Definition[Order]{Name: "checkout", Steps: []saga.Step[Order]{{
		Name:       "reserve",
		Do:         oncebox.Send(s, "depot", func(o *Order) Reserve { return Reserve(*o) }),
		Compensate: oncebox.Send(s, "depot", func(o *Order) Release { return Release(*o) }),
	}, {
		Name: "paid", Timeout: time.Hour,
		Do: oncebox.Await[Order](s, "clearing", "payments", func(e Paid) dedup.Key { return dedup.Key{Scope: dedup.Global, ID: e.ID} }, nil),
	}, {
		Name: "confirm", Do: oncebox.Step(s, confirm),
	}}, RolledBack: oncebox.Step(s, reject)})
	oncebox.Handle(s, "selling", "orders", func(ctx context.Context, _ pgx.Tx, o Paid) error {
		_, err := checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, Order(o))
		return err
	})
	oncebox.HandleCommand(s, "stock", "depot", reserve, release)
	oncebox.HandleCommandLeased[any, any](s, "mailing", "mails", consumer.Manual(), func(context.Context, Mail) (int, error) { return 0, nil }, nil, nil, nil)
	oncebox.AddJob(s, jobs.Config{Name: "nightly", Cron: "@daily"}, report)
	_ = s.Run(context.Background())
}

func confirm(ctx context.Context, tx pgx.Tx, o *Order) error {
	_, err := tx.Exec(ctx, `INSERT INTO sale (id) VALUES ($1)`, o.ID)
	return err
}

func reject(ctx context.Context, tx pgx.Tx, o *Order) error {
	_, err := tx.Exec(ctx, `INSERT INTO rejection (id) VALUES ($1)`, o.ID)
	return err
}

func reserve(ctx context.Context, tx pgx.Tx, r Reserve) (struct{}, error) {
	_, err := tx.Exec(ctx, `INSERT INTO reservation (id) VALUES ($1)`, r.ID)
	return struct{}{}, err
}

func release(ctx context.Context, tx pgx.Tx, r Release, _ struct{}) error {
	_, err := tx.Exec(ctx, `INSERT INTO restock (id) VALUES ($1)`, r.ID)
	return err
}

func report(ctx context.Context, tx pgx.Tx, at time.Time) error {
	_, err := tx.Exec(ctx, `INSERT INTO report (night) VALUES ($1)`, at)
	return err
}
