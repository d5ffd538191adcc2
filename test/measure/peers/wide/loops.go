package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib"
	"google.golang.org/protobuf/proto"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/service/pb"
)

// The loops here read no broker. A client that fetches ahead would add the same small cost to both ways.

// loopOver returns a serial loop over the messages from first up to end, which counts each once it is handled.
func (t *turn) loopOver(first, end int, handle func(ctx context.Context, number int) error) func(context.Context) error {
	return func(ctx context.Context) error {
		return forEach(ctx, first, end, 1, func(ctx context.Context, number int) error {
			if err := handle(ctx, number); err != nil {
				return err
			}
			t.add(1)
			return nil
		})
	}
}

func (t *turn) openSQL() (*sql.DB, error) {
	pool, err := sql.Open("pgx", t.dsn)
	if err != nil {
		return nil, err
	}
	pool.SetMaxOpenConns(connections)
	pool.SetMaxIdleConns(connections)
	return pool, nil
}

// billInRepository is the code of an existing program, which oncebox leaves unchanged.
func billInRepository(ctx context.Context, db *sql.DB, payload []byte) error {
	var placed order
	if err := json.Unmarshal(payload, &placed); err != nil {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.ExecContext(ctx, insertInvoice, placed.ID, placed.Cents); err != nil {
		return err
	}
	return tx.Commit()
}

func plainLoop(ctx context.Context, t *turn) error {
	pool, err := t.openSQL()
	if err != nil {
		return err
	}
	defer pool.Close()
	return t.auditInvoices(ctx, t.loopOver(0, t.total, func(ctx context.Context, number int) error {
		return billInRepository(ctx, pool, orderJSON(number))
	})(ctx))
}

func joinedLoop(mode dedup.Mode) way {
	return func(ctx context.Context, t *turn) error {
		return t.auditInvoices(ctx, t.runJoinedLoop(ctx, mode, 0, t.total))
	}
}

// restartedLoop stops its service before the last message of the warm-up, so that the start itself is not timed.
func restartedLoop(ctx context.Context, t *turn) error {
	if err := t.runJoinedLoop(ctx, dedup.Enforce, 0, t.warmup-1); err != nil {
		return err
	}
	return t.auditInvoices(ctx, t.runJoinedLoop(ctx, dedup.Enforce, t.warmup-1, t.total))
}

// runJoinedLoop is one life of the program of docs/existing.md. Its messages were sent before it began.
func (t *turn) runJoinedLoop(ctx context.Context, mode dedup.Mode, first, end int) error {
	pool, err := t.openSQL()
	if err != nil {
		return err
	}
	defer pool.Close()
	fingerprint, err := consumer.JSONFingerprint(sameCents)
	if err != nil {
		return err
	}
	sent, feed := time.Now(), &loop.Broker{Horizon: horizon}
	s := oncebox.New(oncebox.SQL(pool, postgres.Config{}), defaultsOn(feed))
	joined := oncebox.JoinedSQL(s)
	oncebox.Handle(s, billing, "orders", func(ctx context.Context, _ *sql.Tx, payload []byte) error {
		return billInRepository(ctx, joined, payload)
	})
	s.Configure(func(c *oncebox.Settings) { c.Key, c.Fingerprint, c.Mode = orderKey, fingerprint, mode })
	return serve(ctx, s, t.loopOver(first, end, func(ctx context.Context, number int) error {
		return feed.Deliver(ctx, billing, consumer.Delivery{OrderingKey: accountOf(number), Payload: orderJSON(number), Sent: sent})
	}))
}

// serveLoop delivers the turn's payloads to a service, one at a time and without an ordering key.
func (t *turn) serveLoop(ctx context.Context, addHandler func(*oncebox.Service[pgx.Tx]), payloadOf func(number int) []byte) error {
	feed := &loop.Broker{Horizon: horizon}
	s := t.newService(feed)
	addHandler(s)
	return t.auditInvoices(ctx, serve(ctx, s, t.loopOver(0, t.total, func(ctx context.Context, number int) error {
		return feed.Deliver(ctx, billing, consumer.Delivery{Payload: payloadOf(number), Sent: time.Now()})
	})))
}

type item struct {
	SKU      string   `json:"sku"`
	Title    string   `json:"title"`
	Quantity int      `json:"quantity"`
	Cents    int64    `json:"cents"`
	Taxable  bool     `json:"taxable"`
	Tags     []string `json:"tags"`
}

// cart has a field for all of its payload.
type cart struct {
	ID      string `json:"order_id" once:"key"`
	Account string `json:"account"`
	Cents   int64  `json:"cents" once:"same"`
	Items   []item `json:"items"`
}

// itemsJSON returns an array of about that many bytes.
func itemsJSON(bytes int) []byte {
	items := []byte("[")
	for i := 0; len(items) < bytes; i++ {
		items = fmt.Appendf(items, `{"sku":"SKU-%d","title":"Cotton shirt, blue, size M, lot %d","quantity":%d,"cents":%d,"taxable":true,"tags":["summer","sale"]},`,
			100_000+i*7919%900_000, i*31, 1+i%5, 199+i*37%9000)
	}
	return append(items[:len(items)-1], ']')
}

var largeItems = sync.OnceValue(func() []byte { return itemsJSON(500_000) })

// cartJSON is empty during the warm-up, except for its last message.
func (t *turn) cartJSON(number int) []byte {
	items := []byte("[]")
	if number >= t.warmup-1 {
		items = largeItems()
	}
	return fmt.Appendf(make([]byte, 0, len(items)+100), `{"order_id":%q,"account":%q,"cents":1250,"items":%s}`, orderID(number), accountOf(number), items)
}

func plainCarts(ctx context.Context, t *turn) error {
	return t.auditInvoices(ctx, t.loopOver(0, t.total, func(ctx context.Context, number int) error {
		var placed cart
		if err := json.Unmarshal(t.cartJSON(number), &placed); err != nil {
			return err
		}
		return t.commitInvoice(ctx, order{ID: placed.ID, Cents: placed.Cents})
	})(ctx))
}

func typedCarts(ctx context.Context, t *turn) error {
	return t.serveLoop(ctx, func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Handle(s, billing, "orders", func(ctx context.Context, tx pgx.Tx, placed cart) error {
			return bill(ctx, tx, order{ID: placed.ID, Cents: placed.Cents})
		})
	}, t.cartJSON)
}

func orderProtobuf(number int) []byte {
	payload, _ := proto.Marshal(&pb.OrderPlaced{OrderId: orderID(number), Cents: 1250, Currency: "EUR"}) // fails only for invalid UTF-8
	return payload
}

func plainProtobuf(ctx context.Context, t *turn) error {
	return t.auditInvoices(ctx, t.loopOver(0, t.total, func(ctx context.Context, number int) error {
		var placed pb.OrderPlaced
		if err := proto.Unmarshal(orderProtobuf(number), &placed); err != nil {
			return err
		}
		return t.commitInvoice(ctx, order{ID: placed.GetOrderId(), Cents: placed.GetCents()})
	})(ctx))
}

func typedProtobuf(ctx context.Context, t *turn) error {
	return t.serveLoop(ctx, func(s *oncebox.Service[pgx.Tx]) {
		oncebox.Handle(s, billing, "orders", func(ctx context.Context, tx pgx.Tx, placed *pb.OrderPlaced) error {
			return bill(ctx, tx, order{ID: placed.GetOrderId(), Cents: placed.GetCents()})
		})
		oncebox.Describe(s, oncebox.Type[*pb.OrderPlaced]{
			Key: (*pb.OrderPlaced).GetOrderId, Same: func(placed *pb.OrderPlaced) any { return placed.GetCents() },
		})
	}, orderProtobuf)
}
