// This command books the transfers of a topic, with a loop of sarama and a repository of GORM.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/oncebox/oncebox/test/libraries/databases/existing/transfers/accounts"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func main() {
	ctx, topic := context.Background(), os.Getenv("TOPIC")
	db := must(sql.Open("pgx", os.Getenv("DATABASE_URL")))
	h := handler{accounts: accounts.Repository{DB: must(gorm.Open(postgres.New(postgres.Config{Conn: db})))}}

	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial, config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = sarama.OffsetOldest, 6*time.Second, time.Second
	group := must(sarama.NewConsumerGroup([]string{os.Getenv("ONCEBOX_KAFKA_BROKERS")}, "billing-"+topic, config))
	for {
		check(group.Consume(ctx, []string{topic}, h))
	}
}

type handler struct {
	accounts accounts.Repository
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		if err := h.book(session.Context(), m.Value); err != nil {
			log.Print(err)
		}
		session.MarkMessage(m, "")
	}
	return nil
}

func (h handler) book(ctx context.Context, payload []byte) error {
	var one accounts.Transfer
	if err := json.Unmarshal(payload, &one); err != nil {
		return err
	}
	return h.accounts.Book(ctx, one)
}
