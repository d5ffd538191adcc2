package run

import (
	"context"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/jackc/pgx/v5/pgxpool"

	"example.com/layers/books"
	"github.com/oncebox/oncebox/consumer"
)

type placed struct{}

type ledger interface {
	Add(ctx context.Context) error
}

type handlers struct {
	ledger ledger
	books  books.Books
}

func (h handlers) bill(ctx context.Context, _ *placed) error {
	if err := h.books.Count(ctx); err != nil {
		return err
	}
	return h.ledger.Add(ctx)
}

func run(ctx context.Context, pool *pgxpool.Pool) {
	_, _ = consumer.New(nil, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
	h := handlers{books.New(pool), books.New(pool)}
	_ = cqrs.NewEventHandler("billing", h.bill)
	_ = h.books.Report(ctx)
}
