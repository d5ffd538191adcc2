// Command own protects some of its handlers without oncebox.
package main

import (
	"context"
	"database/sql"

	wsql "github.com/ThreeDotsLabs/watermill-sql/v3/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/ThreeDotsLabs/watermill/components/forwarder"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/google/uuid"
)

const tables = `
CREATE TABLE IF NOT EXISTS seat (
	seat_id uuid PRIMARY KEY,
	price   numeric(10, 2) NOT NULL
);
CREATE TABLE visit (id bigserial PRIMARY KEY, page text);
CREATE TABLE receipt (id uuid PRIMARY KEY, seat_id uuid);`

type header struct {
	IdempotencyKey string `json:"idempotency_key"`
}

type sold struct {
	Header header `json:"header"`
	Seat   string `json:"seat"`
}

type traced struct{ message.Publisher }

var (
	db  *sql.DB
	bus *cqrs.EventBus
)

func run(query string, args ...any) error {
	_, err := db.Exec(query, args...)
	return err
}

func main() {
	var publisher message.Publisher
	publisher, _ = wsql.NewPublisher(db, wsql.PublisherConfig{}, nil)
	publisher = traced{Publisher: publisher}
	publisher = forwarder.NewPublisher(publisher, forwarder.PublisherConfig{})
	publisher = traced{publisher}
	bus, _ = cqrs.NewEventBusWithConfig(publisher, cqrs.EventBusConfig{})
	for _, one := range []cqrs.EventHandler{
		cqrs.NewEventHandler("primary-key", func(_ context.Context, e *sold) error {
			return run(`INSERT INTO seat (seat_id, price) VALUES ($1, 1) ON CONFLICT DO NOTHING`, e.Seat)
		}),
		cqrs.NewEventHandler("conflict-target", func(_ context.Context, e *sold) error {
			return run(`INSERT INTO guest (seat_id) VALUES ($1) ON CONFLICT (seat_id) DO NOTHING`, e.Seat)
		}),
		cqrs.NewEventHandler("migrated", func(_ context.Context, e *sold) error {
			return run(`INSERT INTO badge (seat_id) VALUES ($1)`, e.Seat)
		}),
		cqrs.NewEventHandler("dropped-index", func(_ context.Context, e *sold) error {
			return run(`INSERT INTO coat (seat_id) VALUES ($1) ON CONFLICT DO NOTHING`, e.Seat)
		}),
		cqrs.NewEventHandler("serial-key", func(context.Context, *sold) error {
			return run(`INSERT INTO visit (page) VALUES ('sold') ON CONFLICT DO NOTHING`)
		}),
		cqrs.NewEventHandler("random-key", func(_ context.Context, e *sold) error {
			return run(`INSERT INTO receipt (id, seat_id) VALUES ($1, $2) ON CONFLICT (id) DO NOTHING`, uuid.New().String(), e.Seat)
		}),
		cqrs.NewEventHandler("random-field", func(context.Context, *sold) error {
			return run(`INSERT INTO seat (seat_id, price) VALUES (:seat, 1) ON CONFLICT DO NOTHING`, sold{Seat: uuid.NewString()})
		}),
		cqrs.NewEventHandler("also-updates", func(_ context.Context, e *sold) error {
			_ = run(`UPDATE hall SET free = $1`, 0)
			return run(`INSERT INTO guest (seat_id) VALUES ($1) ON CONFLICT (seat_id) DO NOTHING`, e.Seat)
		}),
		cqrs.NewEventHandler("counting-upsert", func(_ context.Context, e *sold) error {
			return run(`INSERT INTO sale (seat_id, n) VALUES ($1, 1) ON CONFLICT (seat_id) DO UPDATE SET n = sale.n + 1`, e.Seat)
		}),
		cqrs.NewEventHandler("also-publishes", func(ctx context.Context, e *sold) error {
			_ = run(`INSERT INTO seat (seat_id, price) VALUES ($1, 1) ON CONFLICT DO NOTHING`, e.Seat)
			return bus.Publish(ctx, e)
		}),
	} {
		_ = one
	}
	message.NewDefaultRouter(nil).AddConsumerHandler("offset", "counts", nil, func(msg *message.Message) error {
		tx, _ := wsql.TxFromContext(msg.Context())
		_, err := tx.Exec(`UPDATE counter SET n = n + 1`)
		return err
	})
}
