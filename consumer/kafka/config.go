package kafka

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

// Defaults of [Config].
const (
	// defaultSessionTimeout is the default of the Kafka client.
	defaultSessionTimeout = 45 * time.Second
	// defaultNackDelay keeps one failing record from turning into thousands of runs a second.
	defaultNackDelay = time.Second
	// defaultCommitEvery bounds how much is redelivered after a crash.
	defaultCommitEvery = time.Second
	// defaultCloseTimeout is below the 30 s that Watermill's router and most orchestrators give a process to stop.
	defaultCloseTimeout = 25 * time.Second
	// defaultBuffer keeps a handler of 2 ms busy until the next fetch arrives.
	defaultBuffer = 256
)

const (
	// fetchWait is how long the broker may hold a fetch open when it has no records. A resumed partition has to
	// wait for that fetch: with the client's default of 5 s, a busy partition next to idle ones would mostly be
	// stalled.
	fetchWait = 250 * time.Millisecond
	// minCommitEvery is the shortest interval that the client accepts.
	minCommitEvery = 100 * time.Millisecond
	// rewind is how far reading goes back after the brokers have lost records that were already read. It exceeds
	// the lag of any replica that may become leader, and is within the retention of claims.
	rewind = time.Hour
)

// Config configures a [Subscriber]. The error of [NewSubscriber] names every invalid field.
type Config struct {
	// Brokers are the seed addresses, each host:port. Required.
	Brokers []string
	// Group is the consumer group. Processes in one group share the partitions; a new name reads the whole topic
	// again. Required.
	Group string
	// Options are additional client options, such as TLS, SASL, fetch sizes or the group balancer. Options that
	// this package depends on override them. With kgo.InstanceID a Subscriber can have only one subscription, since
	// the ID identifies one member. Optional.
	Options []kgo.Opt
	// HandlerTimeout is the longest that one handler run takes; set it to the handler's own timeout. It is only
	// validated, not enforced, and must be below RevokeTimeout. Defaults to half of RevokeTimeout.
	HandlerTimeout time.Duration
	// RevokeTimeout is how long the subscriber waits for a running handler when its partition is revoked. It must
	// be below RebalanceTimeout. Defaults to half of RebalanceTimeout.
	RevokeTimeout time.Duration
	// RebalanceTimeout is how long the group waits for this member to rejoin before it continues without it.
	// Defaults to 2 min.
	RebalanceTimeout time.Duration
	// SessionTimeout is how long a member may be silent before the group considers it dead, and so how long the
	// partitions of a killed process go unread. The broker bounds it (group.min.session.timeout.ms and
	// group.max.session.timeout.ms), and sets it itself with kgo.ServerSideBalancer. Defaults to 45 s.
	SessionTimeout time.Duration
	// NackDelay is the delay before a nacked record is redelivered, unless the consumer requests another. Defaults
	// to 1 s.
	NackDelay time.Duration
	// CommitEvery is how often offsets are committed, 100 ms at least. Defaults to 1 s.
	CommitEvery time.Duration
	// Concurrency is how many records or batches may be in flight, however many partitions are assigned. Records with
	// the same ordering key are then handled in order, and a nacked one delays only its key. The order of a partition is
	// lost, and records without a key have no order. A transactional consumer needs a connection for each, and one
	// more. Defaults to 0: one record or batch of each partition at a time, in the partition's order.
	Concurrency int
	// OrderingKey returns the ordering key of a message, or "" for none. It needs Concurrency, and orders only the
	// records of one partition. It must be quick, depend on nothing but the message, and not change that. Defaults to
	// the record's key.
	OrderingKey func(*message.Message) string
	// Batch is the maximum number of messages of one partition that share a transaction. A batch takes the records
	// that are already waiting, and never waits for more. Only handlers wrapped by a consumer from consumer.New get
	// batches; others get one message at a time. HandlerTimeout, RevokeTimeout and CloseTimeout are the same as for
	// single messages. Defaults to 1.
	Batch int
	// Buffer is how many records of a partition are read ahead before fetching it pauses. It must not be below
	// Batch. With Concurrency, as many again may be unfinished; when those all wait, so does their partition. Defaults
	// to 256, or to twice Batch times Concurrency if that is more.
	//
	// Each partition keeps at most Buffer records, a Batch (without batches, 64 records; with Concurrency, Buffer
	// records) and two fetches in memory.
	// A fetch is 1 MiB, or kgo.FetchMaxPartitionBytes, before decompression. With a Batch of 1000 and records of 1 KB
	// that is 5 MB per partition, whatever the backlog.
	Buffer int
	// CloseTimeout is how long a stopping subscription waits for running handlers. If the broker does not respond,
	// stopping takes 4 s longer. Defaults to 25 s.
	CloseTimeout time.Duration
	// Logger receives the errors that cannot be returned. A broker outage logs one line when it begins and one when
	// it ends. Defaults to slog.Default at the time of logging; watermill.NopLogger{} disables logging.
	Logger watermill.LoggerAdapter
}

func (c Config) withDefaults() Config {
	orDuration := func(field *time.Duration, value time.Duration) {
		if *field == 0 {
			*field = value
		}
	}
	orDuration(&c.RebalanceTimeout, defaults.KafkaRebalanceTimeout)
	orDuration(&c.RevokeTimeout, c.RebalanceTimeout/2)
	orDuration(&c.HandlerTimeout, c.RevokeTimeout/2)
	orDuration(&c.SessionTimeout, defaultSessionTimeout)
	orDuration(&c.NackDelay, defaultNackDelay)
	orDuration(&c.CommitEvery, defaultCommitEvery)
	orDuration(&c.CloseTimeout, defaultCloseTimeout)
	c.Batch = cmp.Or(c.Batch, 1)
	c.Buffer = cmp.Or(c.Buffer, subscription.DefaultWindow(defaultBuffer, c.Concurrency, c.Batch))
	c.Logger = subscription.Logger(c.Logger)
	return c
}

// validate expects the defaults to be filled in.
func (c Config) validate() error {
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	refuse(len(c.Brokers) == 0, "Brokers: required")
	refuse(c.Group == "", "Group: required")
	for _, one := range []struct {
		name  string
		value time.Duration
	}{
		{"HandlerTimeout", c.HandlerTimeout}, {"RevokeTimeout", c.RevokeTimeout}, {"RebalanceTimeout", c.RebalanceTimeout},
		{"SessionTimeout", c.SessionTimeout}, {"NackDelay", c.NackDelay}, {"CommitEvery", c.CommitEvery}, {"CloseTimeout", c.CloseTimeout},
	} {
		refuse(one.value < 0, "%s: %v is negative", one.name, one.value)
	}
	refuse(c.RevokeTimeout >= c.RebalanceTimeout, "RevokeTimeout: %v is not below RebalanceTimeout %v: the group would go on without this member",
		c.RevokeTimeout, c.RebalanceTimeout)
	refuse(c.HandlerTimeout >= c.RevokeTimeout, "HandlerTimeout: %v is not below RevokeTimeout %v: a slow handler would meet its own redelivery",
		c.HandlerTimeout, c.RevokeTimeout)
	refuse(c.CommitEvery >= 0 && c.CommitEvery < minCommitEvery, "CommitEvery: %v is below %v", c.CommitEvery, minCommitEvery)
	refuse(c.Concurrency < 0, "Concurrency: %d is negative", c.Concurrency)
	refuse(c.Concurrency == 0 && c.OrderingKey != nil, "OrderingKey: needs Concurrency; without it a partition is handled in its own order")
	refuse(c.Batch < 0, "Batch: %d is negative", c.Batch)
	refuse(c.Buffer < 0, "Buffer: %d is negative", c.Buffer)
	refuse(c.Buffer >= 0 && c.Buffer < c.Batch, "Buffer: %d is below Batch %d, which could never be full", c.Buffer, c.Batch)
	if len(wrong) == 0 {
		if err := kgo.ValidateOpts(c.options("any", new(team))...); err != nil {
			return fmt.Errorf("client: %w", err)
		}
	}
	return errors.Join(wrong...)
}

// balancers returns the supported assignment strategies, best first. A group uses the first one that all its
// members support, and rejects a member that has none in common with them. The fallbacks are for members that use
// other clients, as during a migration from watermill-kafka. The client switches to and from cooperative-sticky by
// itself: see [kgo.Balancers].
func balancers() []kgo.GroupBalancer {
	return []kgo.GroupBalancer{
		kgo.CooperativeStickyBalancer(), kgo.StickyBalancer(), kgo.RangeBalancer(), kgo.RoundRobinBalancer(),
	}
}

// options returns the client options for one topic and the partitions of team.
func (c Config) options(topic string, team *team) []kgo.Opt {
	// Config.Options may override these four.
	preset := []kgo.Opt{
		kgo.FetchMaxWait(fetchWait), kgo.Balancers(balancers()...), kgo.WithLogger(clientLog{team.log}), kgo.AdjustFetchOffsetsFn(team.pastEnd.startAtOldest),
	}
	return slices.Concat(preset, c.Options, []kgo.Opt{
		kgo.SeedBrokers(c.Brokers...),
		kgo.ConsumerGroup(c.Group),
		kgo.ConsumeTopics(topic),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()),
		kgo.ConsumeResetOffset(kgo.RewindOffset(rewind)),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), // so that the group can pass the markers of transactions
		kgo.RebalanceTimeout(c.RebalanceTimeout),
		kgo.SessionTimeout(c.SessionTimeout),
		kgo.HeartbeatInterval(min(3*time.Second, c.SessionTimeout/4)),
		kgo.AutoCommitMarks(),
		kgo.AutoCommitInterval(c.CommitEvery),
		kgo.BlockRebalanceOnPoll(),
		kgo.OnOffsetsFetched(team.assigned),
		kgo.OnPartitionsRevoked(team.revoked),
		kgo.OnPartitionsLost(team.lost),
		kgo.WithHooks(reach{team.log}),
	})
}
