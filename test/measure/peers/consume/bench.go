package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

const (
	// schema holds everything that a run makes in the database. With -door, it begins the name of each kind's own.
	schema = "oncebox_consume"
	// orderID is the header with the number of an order, which is its key.
	orderID = "order_id"
)

// payloadOf returns an order as 240 bytes of JSON, which make a row about 300 bytes long.
func payloadOf(id string) []byte {
	start := `{"order_id":"` + id + `","cents":42,"note":"`
	return []byte(start + strings.Repeat("x", 238-len(start)) + `"}`)
}

// bench is the servers, with the orders of a run.
type bench struct {
	*bed.Bed
	partitions int
	keyed      bool           // each order is its record's key; without one, lanes and Defer have no order to keep
	filled     map[int]string // topics with messages, by their number
}

func openBench(ctx context.Context, partitions int, volatile bool) (*bench, error) {
	servers, err := bed.Open(ctx, "consume", volatile)
	if err != nil {
		return nil, err
	}
	return &bench{Bed: servers, partitions: partitions, filled: make(map[int]string)}, nil
}

// fill makes a topic with so many orders, unless there is one.
func (b *bench) fill(ctx context.Context, orders int) error {
	if b.filled[orders] != "" {
		return nil
	}
	topic, err := b.NewTopic(ctx, b.partitions)
	if err != nil {
		return err
	}
	b.filled[orders] = topic
	return b.Fill(ctx, orders, func(n int) *kgo.Record { return b.newOrder(topic, n%b.partitions, fmt.Sprint("order-", n)) })
}

// newOrder is a message as Watermill's own publisher sends it.
func (b *bench) newOrder(topic string, partition int, id string) *kgo.Record {
	var key []byte
	if b.keyed {
		key = []byte(id)
	}
	return &kgo.Record{Topic: topic, Partition: int32(partition), Key: key, Value: payloadOf(id), Headers: []kgo.RecordHeader{
		{Key: orderID, Value: []byte(id)}, {Key: "_watermill_message_uuid", Value: []byte(id)},
	}}
}

const createInvoice = `
CREATE TABLE invoice (
	id        bigint      GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	order_id  text        NOT NULL,
	amount    bigint      NOT NULL,
	body      text        NOT NULL,
	issued_at timestamptz NOT NULL DEFAULT now()
);
CREATE TABLE answer (key text PRIMARY KEY, body bytea NOT NULL);
CREATE TABLE account (id integer PRIMARY KEY, cents bigint NOT NULL) WITH (fillfactor = 50);
INSERT INTO account SELECT generate_series(0, 999), 0`

// newTables begins a turn: nothing is claimed, there are no invoices, and all connections are open.
func (b *bench) newTables(ctx context.Context, lanes int) (*pgxpool.Pool, error) {
	return b.NewTables(ctx, bed.Tables{Schema: schema, Create: createInvoice, Connections: max(b.partitions, lanes) + 2})
}
