package incarnations

import (
	"context"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// producerFor returns a function that sends a change with the broker's plain client.
func producerFor(t *testing.T, s shop, db *database) func(context.Context, Changed) error {
	encoded := func(change Changed) []byte {
		payload, _ := json.Marshal(change) // it always encodes
		return payload
	}
	switch s.Broker {
	case "NATS":
		conn, err := natsgo.Connect(os.Getenv("ONCEBOX_NATS_URL"))
		require.NoError(t, err)
		t.Cleanup(conn.Close)
		js, err := jetstream.New(conn)
		require.NoError(t, err)
		return func(ctx context.Context, change Changed) error {
			_, err := js.PublishMsg(ctx, &natsgo.Msg{Subject: s.Topic, Data: encoded(change), Header: natsgo.Header{"name": {"Changed"}}})
			return err
		}
	case "Kafka":
		client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Getenv("ONCEBOX_KAFKA_BROKERS"), ",")...), kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1))
		require.NoError(t, err)
		t.Cleanup(client.Close)
		_, err = kadm.NewClient(client).CreateTopic(t.Context(), 3, 1, nil, s.Topic)
		require.NoError(t, err)
		return func(ctx context.Context, change Changed) error {
			headers := []kgo.RecordHeader{{Key: "name", Value: []byte("Changed")}}
			return client.ProduceSync(ctx, &kgo.Record{Topic: s.Topic, Key: []byte(change.Account), Value: encoded(change), Headers: headers}).FirstErr()
		}
	}
	return func(_ context.Context, change Changed) error {
		return db.exec(`INSERT INTO watermill_`+s.Topic+` (metadata, payload) VALUES ('{"name":"Changed"}', $1)`, encoded(change))
	}
}
