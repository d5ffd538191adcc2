package openshop

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

const (
	// firstOrders are numbered from 1. Order 17 is billed and paid, and its parcel waits. Order 23 has its amount as a string.
	firstOrders = 40
	// firstLetters counts the dead letters that they leave: ten addresses, three messages that can't be read, and one payment.
	firstLetters = 14
	anyStreet    = "5 Market Street"
)

// table returns that of a topic.
func (s *Shop) table(topic string) string {
	return pgx.Identifier{s.schema, "watermill_" + topic}.Sanitize()
}

// send publishes to the topic orders, as another service would.
func (s *Shop) send(ctx context.Context, typ, payload string) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO `+s.table("orders")+` (metadata, payload) VALUES ($1, $2)`,
		map[string]string{"name": typ}, []byte(payload))
	return err
}

func (s *Shop) order(ctx context.Context, number int, street string) error {
	return s.send(ctx, "OrderPlaced", fmt.Sprintf(`{"order_id": "%d", "cents": %d, "street": %q}`, number, 500+number*37%9500, street))
}

func (s *Shop) sendFirstOrders(ctx context.Context) (err error) {
	s.stripe.Plan("8", fakeprovider.BadGateway)
	for number := 1; number <= firstOrders && err == nil; number++ {
		switch {
		case number == 5:
			err = s.order(ctx, number, longStreet)
		case number == 17, number == 19:
			err = s.order(ctx, number, islandStreet)
		case number == 23:
			err = s.send(ctx, "OrderPlaced", `{"order_id": "23", "cents": "12.50"}`)
		case number == 24:
			err = s.send(ctx, "OrderPlaced", `{"order_id": "24", "cen`)
		case number == 25:
			err = s.send(ctx, "OrderReturned", `{"order_id": "25"}`)
		case number > 30:
			err = s.order(ctx, number, unknownStreet)
		default:
			err = s.order(ctx, number, anyStreet)
		}
	}
	return err
}

// keepOrdering sends about two orders a second, in slow waves, and some of them twice. It returns nil when ctx ends.
func (s *Shop) keepOrdering(ctx context.Context) error {
	for number, began := firstOrders+1, time.Now(); ; number++ {
		perSecond := 2 + math.Sin(time.Since(began).Minutes()/5)
		if !deadline.Sleep(ctx, time.Duration(rand.ExpFloat64()/perSecond*float64(time.Second))) { //nolint:gosec // customers need no secrecy
			return nil
		}
		street, copies := anyStreet, 1
		if number%400 == 0 {
			street = islandStreet
		}
		if number%9 == 0 {
			copies = 2
		}
		for range copies {
			if err := s.order(ctx, number, street); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
}
