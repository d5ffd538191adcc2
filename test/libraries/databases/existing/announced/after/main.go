// This command books the transfers of a topic and announces them, with a loop of kafka-go and a repository of GORM.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/segmentio/kafka-go"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/loop"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	store "github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/existing/transfers/accounts"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	brokers, topic := []string{os.Getenv("ONCEBOX_KAFKA_BROKERS")}, os.Getenv("TOPIC")
	pool, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	pool.SetMaxOpenConns(10)
	to, err := sink.New(sink.Config{Brokers: brokers, Partitioner: sink.HashPartitioner()})
	if err != nil {
		return err
	}
	feed := &loop.Broker{Horizon: 14 * 24 * time.Hour, Sink: to}
	s := oncebox.New(oncebox.SQL(pool, store.Config{}), oncebox.Config{Broker: feed, Listen: os.Getenv("LISTEN")})
	orm, err := gorm.Open(postgres.New(postgres.Config{Conn: oncebox.JoinedSQL(s)}))
	if err != nil {
		return err
	}
	repository := accounts.Repository{DB: orm}
	book := func(ctx context.Context, _ *sql.Tx, payload []byte) error {
		var one accounts.Transfer
		if err := json.Unmarshal(payload, &one); err != nil {
			return err
		}
		if err := repository.Book(ctx, one); err != nil {
			return err
		}
		return oncebox.Publish(ctx, topic+"_booked", payload, func(m *outbox.Message) { m.Key = one.ID })
	}
	oncebox.Handle(s, "billing", topic, book)
	s.Configure(func(c *oncebox.Settings) { c.Key, c.MaxAttempts = consumer.JSONFields("id"), 3 })
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: brokers, GroupID: "billing-" + topic, Topic: topic, SessionTimeout: 6 * time.Second, HeartbeatInterval: time.Second, MaxWait: time.Second,
	})
	s.Go(func(ctx context.Context) error {
		for {
			m, err := reader.FetchMessage(ctx)
			if err != nil {
				return err
			}
			d := consumer.Delivery{OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Time, Metadata: map[string]string{}}
			for _, h := range m.Headers {
				d.Metadata[h.Key] = string(h.Value)
			}
			if err := feed.Deliver(ctx, "billing", d); err != nil {
				return err
			}
			if err := reader.CommitMessages(ctx, m); err != nil {
				return err
			}
		}
	})
	return s.Run(ctx)
}
