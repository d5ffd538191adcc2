//go:build !nokafka

package e2e_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/kafka"
	"github.com/oncebox/oncebox/store/memory"
)

// right is a row of the tables of rights in docs/brokers/kafka.md.
type right struct {
	on        string
	acl       func() *kadm.ACLBuilder
	operation kadm.ACLOperation
}

func onTopic(name string, operation kadm.ACLOperation) right {
	return right{"topic " + name, func() *kadm.ACLBuilder { return kadm.NewACLs().Topics(name) }, operation}
}

var (
	toSend     = []right{onTopic("orders", kadm.OpWrite)}
	toSendOnce = []right{
		onTopic("orders", kadm.OpWrite),
		onTopic("oncebox_numbers", kadm.OpRead), onTopic("oncebox_numbers", kadm.OpWrite), onTopic("oncebox_numbers", kadm.OpDescribeConfigs),
		{"transactional ids that begin with oncebox", func() *kadm.ACLBuilder {
			return kadm.NewACLs().TransactionalIDs("oncebox").ResourcePatternType(kadm.ACLPatternPrefixed)
		}, kadm.OpWrite},
	}
	toRead = []right{
		{"the topic", func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("orders") }, kadm.OpRead},
		{"the group", func() *kadm.ACLBuilder { return kadm.NewACLs().Groups("billing") }, kadm.OpRead},
	}
)

// login makes a user that has the rights but for one; none is left out when that is -1.
func (k *guardedKafka) login(name string, rights []right, but int) kgo.Opt {
	k.t.Helper()
	user := fmt.Sprint(name, but)
	_, err := k.admin.AlterUserSCRAMs(k.t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "right"}})
	require.NoError(k.t, err)
	for i, one := range rights {
		if i != but {
			_, err := k.admin.CreateACLs(k.t.Context(), one.acl().Operations(one.operation).Allow("User:"+user).AllowHosts("*"))
			require.NoError(k.t, err)
		}
	}
	as := kgo.SASL(scram.Auth{User: user, Pass: "right"}.AsSha256Mechanism())
	require.Eventually(k.t, func() bool { // the broker hears of both after the controller
		client, err := kgo.NewClient(kgo.SeedBrokers(k.address), as)
		if err != nil {
			return false
		}
		defer client.Close()
		return client.Ping(k.t.Context()) == nil
	}, patience, 20*time.Millisecond)
	return as
}

// journal is what is logged.
type journal struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (h *journal) Write(line []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.Write(line)
}

func (h *journal) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.text.String()
}

func (h *journal) logger() *slog.Logger { return slog.New(slog.NewTextHandler(h, nil)) }

// send runs a relay with a message for the topic orders, until done says so.
func (k *guardedKafka) send(to outbox.Sink, log *journal, done func() bool) {
	k.t.Helper()
	st := memory.New()
	commit(k.t, st, outbox.Message{ID: uuid.NewString(), Topic: "orders"}) // another outbox to the sink only by that
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{Logger: log.logger()})
	require.NoError(k.t, err)
	ctx, stop := context.WithCancel(k.t.Context())
	ended := make(chan error, 1)
	go func() { ended <- relay.Run(ctx) }()
	require.Eventually(k.t, done, patience, 20*time.Millisecond, "%v", log)
	stop()
	require.NoError(k.t, <-ended)
}

func TestKafkaRights_TheRelayHasEnoughWithTheTableAndNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	k := guardKafka(t)
	open := map[string]func(sink.Config) (outbox.Sink, error){
		"plain": func(c sink.Config) (outbox.Sink, error) { return sink.New(c) },
		"exact": func(c sink.Config) (outbox.Sink, error) { return sink.NewTransactional(t.Context(), c) },
	}
	for name, rights := range map[string][]right{"plain": toSend, "exact": toSendOnce} {
		for missing := -1; missing < len(rights); missing++ {
			log := new(journal)
			config := sink.Config{Brokers: []string{k.address}, Options: []kgo.Opt{k.login(name, rights, missing)}, Logger: log.logger()}
			want, before := "", k.count("orders")
			if missing >= 0 {
				want = fmt.Sprintf("lacks %s on %s", rights[missing].operation, rights[missing].on)
			}
			began := time.Now()
			to, err := open[name](config)
			if err != nil {
				require.ErrorContains(t, err, want)
				require.NotEmpty(t, want, "%v", err)
				require.Contains(t, log.String(), want)
			} else {
				k.send(to, log, func() bool {
					if want == "" {
						return k.count("orders") > before
					}
					return strings.Contains(log.String(), want)
				})
				to.(interface{ Close() }).Close()
			}
			t.Logf("%s without %q: told after %v", name, want, time.Since(began))
		}
	}
}

func TestKafkaRights_TheRelayMayMakeTheTopicOfNumbersOnlyIfThatIsGranted(t *testing.T) {
	t.Parallel()
	k := guardKafka(t)
	rights := []right{onTopic("numbers", kadm.OpRead), onTopic("numbers", kadm.OpWrite), onTopic("numbers", kadm.OpDescribeConfigs), onTopic("numbers", kadm.OpCreate)}
	open := func(missing int) error {
		to, err := sink.NewTransactional(t.Context(), sink.Config{
			Brokers: []string{k.address}, Numbers: "numbers", Options: []kgo.Opt{k.login("maker", rights, missing)}, Logger: new(journal).logger(),
		})
		if err == nil {
			to.Close()
		}
		return err
	}
	err := open(3)
	require.ErrorContains(t, err, "lacks CREATE on topic numbers")
	require.ErrorContains(t, err, "make it by: kafka-topics.sh")
	require.NoError(t, open(-1))
	require.NoError(t, open(3), "it is there now")
}

// count is how many records a topic has had.
func (k *kafkaTopic) count(topic string) (count int64) {
	k.t.Helper()
	ends, err := k.admin.ListEndOffsets(k.t.Context(), topic)
	require.NoError(k.t, err)
	ends.Each(func(one kadm.ListedOffset) { count += one.Offset })
	return count
}

func TestKafkaRights_TheWorkerHasEnoughWithTheTableAndNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	k := guardKafka(t)
	g := groupOf(t, k.kafkaTopic)
	g.produce(count(0, 1, 1)...)
	for missing := -1; missing < len(toRead); missing++ {
		log := new(journal)
		worker, err := kafka.NewSubscriber(kafka.Config{
			Brokers: []string{k.address}, Group: "billing", Options: []kgo.Opt{k.login("worker", toRead, missing)}, Logger: watermill.NewSlogLogger(log.logger()),
		})
		require.NoError(t, err)
		began := time.Now()
		messages, err := worker.Subscribe(t.Context(), "orders")
		if missing < 0 {
			require.NoError(t, err)
			next(t, messages).Ack()
			require.NoError(t, worker.Close())
			continue
		}
		want := fmt.Sprintf("lacks READ on %s", toRead[missing].on)
		require.ErrorContains(t, err, want)
		require.Contains(t, log.String(), want)
		t.Logf("%q: told after %v", want, time.Since(began))
	}
}
