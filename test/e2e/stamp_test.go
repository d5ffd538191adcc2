package e2e_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// How far a consumer is behind, and whether the claim of a message may have been forgotten, is known
// by its stamp.
func TestStamp_IsTheBrokersOwn(t *testing.T) {
	t.Parallel()
	for name, said := range map[string]string{
		brokers.Kafka: "kafka", brokers.NATS: "nats", brokers.RabbitMQ: "amqp", brokers.SQL: "sql", brokers.SQS: "sqs", brokers.SQSFIFO: "sqs",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			q := openQueue(t, name, brokers.Environment())
			began := time.Now()
			q.publish("1")
			q.workOff(q.consumer(q.db.Pool, nil), q.write)
			st, err := postgres.New(q.db.Pool, postgres.Config{Schema: q.db.Schema})
			require.NoError(t, err)
			reports, err := st.Reports(t.Context(), 10)
			require.NoError(t, err)
			require.Len(t, reports, 1)
			require.Equal(t, said, reports[0].Settings.Broker)
			if name == brokers.RabbitMQ { // whose producers need not give one
				require.Zero(t, reports[0].Stamp)
				return
			}
			require.WithinDuration(t, began, reports[0].Stamp, time.Minute)
		})
	}
}
