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

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/migrations"
	store "github.com/oncebox/oncebox/store/postgres"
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
	check(migrations.UpSQL(ctx, db, migrations.Options{}))
	st := must(store.NewSQL(db, store.Config{}))
	db = st.Joined()
	h := handler{accounts: accounts.Repository{DB: must(gorm.Open(postgres.New(postgres.Config{Conn: db})))}}
	h.billing = must(consumer.New(st, consumer.Config{Name: "billing", Key: consumer.JSONFields("id"), MaxAttempts: 2}))

	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial, config.Consumer.Group.Session.Timeout, config.Consumer.Group.Heartbeat.Interval = sarama.OffsetOldest, 6*time.Second, time.Second
	group := must(sarama.NewConsumerGroup([]string{os.Getenv("ONCEBOX_KAFKA_BROKERS")}, "billing-"+topic, config))
	for {
		check(group.Consume(ctx, []string{topic}, h))
	}
}

type handler struct {
	accounts accounts.Repository
	billing  *consumer.Consumer
}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		d := consumer.Delivery{Topic: m.Topic, OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Timestamp, Metadata: map[string]string{}}
		for _, header := range m.Headers {
			d.Metadata[string(header.Key)] = string(header.Value)
		}
		if err := h.billing.Deliver(session.Context(), d, func(ctx context.Context) error { return h.book(ctx, m.Value) }); err != nil {
			return err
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
