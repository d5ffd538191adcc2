//go:build !nokafka

package e2e_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"io"
	"log/slog"
	"net"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/test/env/kafkad"
)

// meddler stands before a Kafka, and answers some requests itself.
type meddler struct {
	// answer changes an answer that says that all is well, or returns false: then the request is the Kafka's.
	answer func(kmsg.Request, kmsg.Response) (mine bool)
}

// dial connects to a broker behind the meddler.
func (m meddler) dial(ctx context.Context, network, address string) (net.Conn, error) {
	broker, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	client, here := net.Pipe()
	go func() {
		defer broker.Close()
		defer here.Close()
		for {
			request, err := frame(here)
			if err != nil {
				return
			}
			answer := m.meddle(request)
			if answer == nil {
				if _, err := broker.Write(request); err != nil {
					return
				}
				if answer, err = frame(broker); err != nil {
					return
				}
			}
			if _, err := here.Write(answer); err != nil {
				return
			}
		}
	}()
	return client, nil
}

// frame reads a request or an answer, which begins with its length.
func frame(from io.Reader) ([]byte, error) {
	length := make([]byte, 4)
	if _, err := io.ReadFull(from, length); err != nil {
		return nil, err
	}
	whole := append(length, make([]byte, binary.BigEndian.Uint32(length))...)
	_, err := io.ReadFull(from, whole[4:])
	return whole, err
}

// meddle returns its own answer, or nil. Requests begin with their key, version, number and client
// (https://kafka.apache.org/protocol#protocol_messages).
func (m meddler) meddle(request []byte) []byte {
	asked := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(request[4:])))
	switch asked.(type) {
	case *kmsg.CreateTopicsRequest, *kmsg.ProduceRequest, *kmsg.FetchRequest, *kmsg.OffsetCommitRequest, *kmsg.ListOffsetsRequest:
	default:
		return nil
	}
	asked.SetVersion(int16(binary.BigEndian.Uint16(request[6:])))
	body := request[14+max(0, int(int16(binary.BigEndian.Uint16(request[12:])))):]
	if asked.IsFlexible() {
		body = body[1:] // no tags
	}
	answer := asked.ResponseKind()
	if err := asked.ReadFrom(body); err != nil || !m.answer(asked, answer) {
		return nil
	}
	whole := append(make([]byte, 4), request[8:12]...)
	if asked.IsFlexible() {
		whole = append(whole, 0)
	}
	whole = answer.AppendTo(whole)
	binary.BigEndian.PutUint32(whole, uint32(len(whole)-4))
	return whole
}

// managedKafka is a policy for topics that are made.
type managedKafka struct {
	refuses func(kmsg.CreateTopicsRequestTopic) *kerr.Error
	asked   atomic.Int64
}

func (m *managedKafka) dial(ctx context.Context, network, address string) (net.Conn, error) {
	return meddler{func(request kmsg.Request, answer kmsg.Response) bool {
		asked, is := request.(*kmsg.CreateTopicsRequest)
		if !is {
			return false
		}
		m.asked.Add(1)
		refused := m.refuses(asked.Topics[0])
		if refused == nil {
			return false
		}
		one := kmsg.NewCreateTopicsResponseTopic()
		one.Topic, one.ErrorCode, one.ErrorMessage = asked.Topics[0].Topic, refused.Code, new("policy of this cloud")
		answer.(*kmsg.CreateTopicsResponse).Topics = append(answer.(*kmsg.CreateTopicsResponse).Topics, one)
		return true
	}}.dial(ctx, network, address)
}

func sets(topic kmsg.CreateTopicsRequestTopic, name string) bool {
	for _, one := range topic.Configs {
		if one.Name == name {
			return true
		}
	}
	return false
}

func TestKafkaExactlyOnce_AManagedKafkaThatForbidsSettingsIsEnough(t *testing.T) {
	t.Parallel()
	for name, policy := range map[string]func(kmsg.CreateTopicsRequestTopic) *kerr.Error{
		"segments of that size": func(asked kmsg.CreateTopicsRequestTopic) *kerr.Error {
			if sets(asked, "segment.bytes") {
				return kerr.PolicyViolation
			}
			return nil
		},
		"all but the clean-up": func(asked kmsg.CreateTopicsRequestTopic) *kerr.Error {
			if len(asked.Configs) > 1 {
				return kerr.InvalidConfig
			}
			return nil
		},
		"another number of replicas": func(asked kmsg.CreateTopicsRequestTopic) *kerr.Error {
			if asked.ReplicationFactor != -1 {
				return kerr.InvalidReplicationFactor
			}
			return nil
		},
	} {
		k, managed := makeKafkaTopic(t, 1, nil), &managedKafka{refuses: policy}
		config := k.config()
		config.Options = append(config.Options, kgo.Dialer(managed.dial))
		to, err := sink.NewTransactional(t.Context(), config)
		require.NoError(t, err, name)
		t.Cleanup(to.Close)
		require.Greater(t, managed.asked.Load(), int64(1), name)
		settings, err := k.admin.DescribeTopicConfigs(t.Context(), config.Numbers)
		require.NoError(t, err)
		require.Contains(t, text(settings), "cleanup.policy=compact", name)
		known, err := k.admin.Metadata(t.Context(), config.Numbers)
		require.NoError(t, err)
		require.Len(t, known.Topics[config.Numbers].Partitions, 16, name)
	}
}

// text is a topic's settings, as name=value.
func text(of kadm.ResourceConfigs) string {
	var all strings.Builder
	for _, one := range of[0].Configs {
		all.WriteString(one.Key + "=" + one.MaybeValue() + "\n")
	}
	return all.String()
}

func TestKafkaExactlyOnce_WhereTheRelayMayMakeNoTopicTheErrorHasTheCommandThatMakesIt(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	managed := &managedKafka{refuses: func(kmsg.CreateTopicsRequestTopic) *kerr.Error { return kerr.PolicyViolation }}
	config := k.config()
	config.Options = append(config.Options, kgo.Dialer(managed.dial))
	_, err := sink.NewTransactional(t.Context(), config)
	require.ErrorIs(t, err, kerr.PolicyViolation)
	require.ErrorContains(t, err, "policy of this cloud")
	asked := managed.asked.Load()
	k.run(regexp.MustCompile(`kafka-topics\.sh .*`).FindString(err.Error()))

	to, err := sink.NewTransactional(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(to.Close)
	require.Equal(t, asked, managed.asked.Load(), "a topic that is there is not made")
	require.Eventually(t, func() bool {
		return to.Resume(t.Context(), outbox.Takeover{Origin: k.origin, Bucket: 3, Epoch: 1}) == nil
	}, patience, 50*time.Millisecond)
	require.Equal(t, noErrors(2), to.Publish(t.Context(), outbox.Page{Origin: k.origin, Bucket: 3, Epoch: 1, Messages: k.numbered(1, 2)}))
}

func TestKafkaExactlyOnce_ThreeReplicasOutliveABrokerAndAreNeverFewerThanAskedFor(t *testing.T) {
	t.Parallel()
	k := makeKafkaTopic(t, 1, nil)
	var first kmsg.CreateTopicsRequestTopic
	managed := &managedKafka{refuses: func(asked kmsg.CreateTopicsRequestTopic) *kerr.Error {
		require.EqualValues(t, 3, asked.ReplicationFactor)
		if first.Topic == "" {
			first = asked
		}
		return nil
	}}
	config := k.config()
	config.NumbersReplicas, config.Options = 3, append(config.Options, kgo.Dialer(managed.dial))
	_, err := sink.NewTransactional(t.Context(), config)
	require.ErrorIs(t, err, kerr.InvalidReplicationFactor, "there is one broker")
	require.ErrorContains(t, err, "--replication-factor 3")
	require.True(t, sets(first, "min.insync.replicas"))
}

// run does what kafka-topics.sh does with the same words.
func (k *kafkaTopic) run(command string) {
	k.t.Helper()
	words := strings.Fields(command)
	require.NotEmpty(k.t, words)
	flags := flag.NewFlagSet(words[0], flag.ContinueOnError)
	at, create, topic := flags.String("bootstrap-server", "", ""), flags.Bool("create", false, ""), flags.String("topic", "", "")
	partitions, replicas, setting := flags.Int("partitions", 0, ""), flags.Int("replication-factor", 0, ""), flags.String("config", "", "")
	require.NoError(k.t, flags.Parse(words[1:]))
	require.Empty(k.t, flags.Args())
	require.True(k.t, *create)
	require.Contains(k.t, k.brokers, *at)
	name, value, _ := strings.Cut(*setting, "=")
	_, err := k.admin.CreateTopic(k.t.Context(), int32(*partitions), int16(*replicas), map[string]*string{name: &value}, *topic)
	require.NoError(k.t, err)
	require.Eventually(k.t, func() bool { // the broker hears of it after the controller
		ends, err := k.admin.ListEndOffsets(k.t.Context(), *topic)
		return err == nil && ends.Error() == nil
	}, patience, 10*time.Millisecond)
}

func TestKafkaExactlyOnce_NumbersHaveReplicasAndATopicWithoutIsWarnedOf(t *testing.T) {
	t.Parallel()
	first, group := startKafka(t, kafkad.Config{Dir: t.TempDir()})
	k := group.kafkaTopic
	second, err := kafkad.Start(t.Context(), kafkad.Config{Dir: t.TempDir(), Join: first})
	require.NoError(t, err)
	t.Cleanup(second.Kill)

	made := func(replicas int, name string) (count int, said string) {
		var log bytes.Buffer
		config := k.config()
		config.Numbers, config.NumbersReplicas, config.Logger = name, replicas, slog.New(slog.NewTextHandler(&log, nil))
		to, err := sink.NewTransactional(t.Context(), config)
		require.NoError(t, err)
		to.Close()
		known, err := k.admin.Metadata(t.Context(), name)
		require.NoError(t, err)
		return known.Topics[name].Partitions.NumReplicas(), log.String()
	}
	count, said := made(0, uuid.NewString())
	require.Equal(t, 2, count, "as many as there are brokers")
	require.Empty(t, said)
	single := uuid.NewString()
	count, said = made(1, single)
	require.Equal(t, 1, count)
	require.Contains(t, said, "one replica")
	_, said = made(0, single)
	require.Contains(t, said, "one replica", "also of one that is there")

	few := uuid.NewString()
	_, err = k.admin.CreateTopic(t.Context(), 6, 2, map[string]*string{"cleanup.policy": new("compact")}, few)
	require.NoError(t, err)
	_, said = made(0, few)
	require.Contains(t, said, "partitions=6")
}
