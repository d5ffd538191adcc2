package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
)

// Errors are classified by code, not by the protocol's retriable flag, which shows whether a retry may succeed but not
// what is at fault. An unlisted code is a broker outage. See https://kafka.apache.org/protocol#protocol_error_codes.
var (
	// ofMessage are failures that waiting does not fix.
	ofMessage = []error{kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.InvalidTopicException}
	// ofTopic are failures of all messages to a topic or partition, until an operator fixes it. That includes
	// InvalidTimestamp: a record's time comes from the producer's clock, never from the message.
	ofTopic = []error{
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicID, kerr.InconsistentTopicID, kerr.TopicAuthorizationFailed,
		kerr.InvalidTimestamp, kerr.UnsupportedForMessageFormat, kerr.UnsupportedCompressionType, kerr.PolicyViolation,
		kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.LeaderNotAvailable, kerr.NotLeaderForPartition,
		kerr.KafkaStorageError, kerr.UnknownServerError,
	}
	// ofStranger are failures of a topic to which nothing was sent.
	ofStranger = []error{kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed, kerr.InvalidTopicException}
	// unanswered are the client's errors for a record that timed out, whatever it was waiting for.
	unanswered = []error{context.DeadlineExceeded, kgo.ErrRecordTimeout, kgo.ErrRecordRetries, kgo.ErrAborting}
)

// longestTopic is Kafka's limit for the name of a topic, in bytes.
const longestTopic = 249

// badChoice begins the client's error for a partitioner that names a partition which the topic does not have.
const badChoice = "invalid record partitioning choice"

// errStuck means that a message timed out although Kafka responds: its partition has no leader, or too
// few in-sync replicas.
var errStuck = fmt.Errorf("%w: it has stored nothing in time, while Kafka answers", outbox.ErrTopicOutage)

// overOption is the client's own MessageTooLarge, whose text would blame the broker.
type overOption struct{ error }

func (o overOption) Unwrap() error { return o.error }
func (overOption) Error() string {
	return "MESSAGE_TOO_LARGE for the client: before compression it exceeds kgo.ProducerBatchMaxBytes or kgo.BrokerMaxWriteBytes; set that in the sink's Options"
}

func oneOf(err error, known []error) bool {
	return slices.ContainsFunc(known, func(one error) bool { return errors.Is(err, one) })
}

// classify attributes a record's failure to the message, its topic or the broker.
func classify(err error, topic string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.MessageTooLarge) && strings.Contains(err.Error(), " compressed_bytes="): // the client adds that to a broker's answer
		return dedup.Permanent(fmt.Errorf("%w: raise the topic's max.message.bytes, or choose a stronger kgo.ProducerBatchCompression", err))
	case errors.Is(err, kerr.MessageTooLarge):
		return dedup.Permanent(overOption{err})
	case oneOf(err, ofMessage), topic == "", len(topic) > longestTopic: // the client refuses such topics by errors without a name
		return dedup.Permanent(err)
	case errors.Is(err, kerr.CorruptMessage): // in transit, or permanent: old brokers return it for a missing key
		return err
	}
	whose := outbox.ErrOutage
	if oneOf(err, ofTopic) || strings.HasPrefix(err.Error(), badChoice) {
		whose = outbox.ErrTopicOutage
	}
	return fmt.Errorf("%w: %w", whose, forbidden(err, "topic "+topic, kadm.OpWrite))
}

// ofBatch reports whether the broker has refused a batch for one of its messages, and not said for
// which.
func ofBatch(err error) bool {
	return (oneOf(err, ofMessage) || errors.Is(err, kerr.CorruptMessage)) && !errors.Is(err, kerr.InvalidTopicException)
}

// late reports whether a record timed out.
func late(err error) bool { return oneOf(err, unanswered) }

// pingTimeout bounds ping.
const pingTimeout = 3 * time.Second

// ping returns an outage error if Kafka does not respond.
func ping(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	if err := client.Ping(ctx); err != nil {
		return fmt.Errorf("%w: no answer: %w", outbox.ErrOutage, err)
	}
	return nil
}

// remade reports whether a topic was deleted and recreated. The client holds on to the id of the former
// one, and fails whatever goes there.
func remade(err error) bool {
	return errors.Is(err, kerr.UnknownTopicID) || errors.Is(err, kerr.InconsistentTopicID)
}
