package avro_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/store/postgres"
)

type OrderPlaced struct {
	OrderID string `avro:"order_id" once:"key"`
	Cents   int64  `avro:"cents" once:"same"`
}

const avsc = `{"type":"record","name":"OrderPlaced","fields":[{"name":"order_id","type":"string"},{"name":"cents","type":"long"}]}`

// A payload is a zero, the schema's ID in four bytes, and the record. Avro writes a small number or length n as 2n.
const (
	schema1 = "\x00\x00\x00\x00\x01"
	schema2 = "\x00\x00\x00\x00\x02"
	schema3 = "\x00\x00\x00\x00\x03"
	order1  = "\x04o1"
	order2  = "\x04o2"
	cents7  = "\x0e"
	cents8  = "\x10"
	note    = "\x08gift"
)

var registered = map[string]string{
	"/schemas/ids/1": `{"name":"order_id","type":"string"},{"name":"cents","type":"long"}`,
	"/schemas/ids/2": `{"name":"cents","type":"long"},{"name":"order_id","type":"string"}`,
	"/schemas/ids/3": `{"name":"note","type":"string"},{"name":"order_id","type":"string"},{"name":"cents","type":"long"}`,
}

type shop struct {
	*consumertest.Harness
	registryDown atomic.Bool
	billed       []OrderPlaced
}

func (b *shop) serveSchema(w http.ResponseWriter, r *http.Request) {
	switch fields, known := registered[r.URL.Path]; {
	case b.registryDown.Load():
		w.WriteHeader(http.StatusServiceUnavailable)
	case !known:
		http.NotFound(w, r)
	default:
		_ = json.NewEncoder(w).Encode(map[string]string{"schema": `{"type":"record","name":"OrderPlaced","fields":[` + fields + `]}`})
	}
}

func setup(t *testing.T) *shop {
	t.Helper()
	b := new(shop)
	server := httptest.NewServer(http.HandlerFunc(b.serveSchema))
	t.Cleanup(server.Close)
	address := server.URL
	db := consumertest.Postgres(t, func(context.Context, *pgx.Conn) error { return nil })
	s := oncebox.New(oncebox.Pool(db.Pool, postgres.Config{}), oncebox.Config{})

	registry, err := sr.NewClient(sr.URLs(address))
	require.NoError(t, err)
	oncebox.Describe(s, oncebox.Type[OrderPlaced]{Decode: fromAvro[OrderPlaced](registry, avro.MustParse(avsc))})

	oncebox.Handle(s, "billing", "orders", func(_ context.Context, _ pgx.Tx, o OrderPlaced) error {
		b.billed = append(b.billed, o)
		return nil
	})
	b.Harness = consumertest.Service(t, s, "billing", nil)
	return b
}

func (b *shop) send(t *testing.T, payloads ...string) {
	t.Helper()
	for _, payload := range payloads {
		require.True(t, b.Deliver(message.NewMessage(watermill.NewUUID(), []byte(payload))).Acked, "%q", payload)
	}
}

func TestAvro_ACopyUnderAnotherSchemaIsADuplicate(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.send(t, schema1+order1+cents7, schema2+cents7+order1, schema3+note+order1+cents7, schema3+note+order2+cents8)
	require.Empty(t, b.Letters())
	require.Equal(t, []OrderPlaced{{"o1", 7}, {"o2", 8}}, b.billed)
}

func TestAvro_ReusedKeysAndBrokenPayloadsAreDeadLetters(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.send(t, schema1+order1+cents7)
	wrong := []string{schema2 + cents8 + order1, schema1 + order2, "\x00\x00\x00\x00\x09" + order2 + cents7, `{"order_id":"o2"}`}
	b.send(t, wrong...)
	require.Len(t, b.Letters(), len(wrong))
	require.Equal(t, []OrderPlaced{{"o1", 7}}, b.billed)
}

func TestAvro_OnlyANewSchemaNeedsTheRegistry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.send(t, schema1+order1+cents7)
	b.registryDown.Store(true)
	b.send(t, schema1+order1+cents7)
	require.False(t, b.Deliver(message.NewMessage(watermill.NewUUID(), []byte(schema2+cents8+order2))).Acked)
	require.Empty(t, b.Letters())
	require.Len(t, b.billed, 1)

	b.registryDown.Store(false)
	b.send(t, schema2+cents8+order2)
	require.Equal(t, []OrderPlaced{{"o1", 7}, {"o2", 8}}, b.billed)
}
