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
	writer := &kafka.Writer{Addr: kafka.TCP(brokers...), Balancer: &kafka.Hash{}, RequiredAcks: kafka.RequireAll, BatchSize: 1}
	orm, err := gorm.Open(postgres.New(postgres.Config{Conn: pool}))
	if err != nil {
		return err
	}
	repository := accounts.Repository{DB: orm}
	book := func(ctx context.Context, payload []byte) error {
		var one accounts.Transfer
		if err := json.Unmarshal(payload, &one); err != nil {
			return err
		}
		if err := repository.Book(ctx, one); err != nil {
			return err
		}
		return writer.WriteMessages(ctx, kafka.Message{Topic: topic + "_booked", Key: []byte(one.ID), Value: payload})
	}
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: brokers, GroupID: "billing-" + topic, Topic: topic, SessionTimeout: 6 * time.Second, HeartbeatInterval: time.Second, MaxWait: time.Second,
	})
	for {
		m, err := reader.FetchMessage(ctx)
		if err != nil {
			return err
		}
		if err := book(ctx, m.Value); err != nil {
			log.Print(err)
		}
		if err := reader.CommitMessages(ctx, m); err != nil {
			return err
		}
	}
}
