//go:build !nokafka

package e2e_test

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/broker"
	kafkabroker "github.com/oncebox/oncebox/broker/kafka"
)

func TestKafkaExactlyOnce_AStartDoesNotFailWhileTheNumbersHaveNoLeaders(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	var refusals atomic.Int64
	between := meddler{func(request kmsg.Request, answer kmsg.Response) bool {
		asked, is := request.(*kmsg.ListOffsetsRequest)
		if !is {
			return false
		}
		refusals.Add(1)
		for _, topic := range asked.Topics {
			one := kmsg.NewListOffsetsResponseTopic()
			one.Topic = topic.Topic
			for _, partition := range topic.Partitions {
				refused := kmsg.NewListOffsetsResponseTopicPartition()
				refused.Partition, refused.ErrorCode = partition.Partition, kerr.NotLeaderForPartition.Code
				one.Partitions = append(one.Partitions, refused)
			}
			answer.(*kmsg.ListOffsetsResponse).Topics = append(answer.(*kmsg.ListOffsetsResponse).Topics, one)
		}
		return true
	}}
	config := k.config()
	config.PublishTimeout, config.Options = 10*time.Second, []kgo.Opt{kgo.Dialer(between.dial)}
	connection, err := kafkabroker.Broker{Addresses: strings.Join(config.Brokers, ","), Sink: config}.Connect(t.Context(), broker.Service{Logger: slog.Default()})
	require.NoError(t, err)
	t.Cleanup(func() { _ = connection.Close() })
	_, err = connection.Sink(t.Context())
	require.NoError(t, err)
	require.Positive(t, refusals.Load())
}
