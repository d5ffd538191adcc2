package run

import (
	"context"
	"database/sql"
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"

	"example.com/locks/books"
	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
)

type order struct{ Lines map[string]int }

func run(ctx context.Context, s *oncebox.Service[*sql.Tx], billing *consumer.Consumer, db books.Runner) {
	var loop sync.Mutex
	b := books.New(db)
	loop.Lock() // it is held until after COMMIT
	_ = billing.Deliver(ctx, consumer.Delivery{}, func(ctx context.Context) error {
		b.Count()
		b.Guarded(func() { b.Total(ctx) })
		return b.Add(ctx)
	})
	loop.Unlock()
	_ = billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		b.Customer(msg.Context(), "a")
		b.Rate(msg.Context(), "EUR")
		return nil, b.Move(msg.Context())
	})
	oncebox.Handle(s, "billing", "orders", func(ctx context.Context, tx *sql.Tx, o order) error {
		b.Product(ctx, "a")
		b.Vendor(ctx, "a")
		b.Lock(ctx)
		defer loop.Unlock()
		loop.Lock() // finds lock-in-handler
		_, err := tx.ExecContext(ctx, `UPDATE total SET n = 1`)
		o.Lines["a"] = 1
		return err
	})
}
