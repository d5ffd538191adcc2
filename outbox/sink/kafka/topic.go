package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

const (
	// safeReplicas survives the loss of one broker while a second is restarting.
	safeReplicas = 3
	// asTheBroker selects the broker's default replication factor.
	asTheBroker = -1
)

// numbersTopic is the topic of numbers, as it is found or made before anything is published.
type numbersTopic struct {
	Config
	admin *kadm.Client
}

// prepareNumbers finds the topic of numbers, or makes it when it is missing: the right to make topics is asked for
// only then.
func prepareNumbers(ctx context.Context, config Config, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, config.PublishTimeout)
	defer cancel()
	topic := numbersTopic{config, kadm.NewClient(client)}
	brokers, err := topic.check(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		if err := topic.make(ctx, brokers); err != nil {
			return err
		}
	} else if !kerr.IsRetriable(err) { // otherwise another process may have just made it
		return err
	}
	err = onceMade(ctx, func() error {
		_, err := topic.check(ctx)
		return err
	})
	if err == nil { // if the leaders take longer, the relay waits for them
		_ = onceMade(ctx, func() error {
			ends, err := topic.admin.ListEndOffsets(ctx, config.Numbers)
			return errors.Join(err, ends.Error())
		})
	}
	return err
}

// onceMade retries ask until the brokers know the newly created topic.
func onceMade(ctx context.Context, ask func() error) error {
	for {
		err := ask()
		if !kerr.IsRetriable(err) {
			return err
		}
		if !deadline.Sleep(ctx, metadataMinAge) {
			return err
		}
	}
}

// check refuses a topic that the relay may not use, or that does not keep the last record of each key, and warns of one
// that may lose records. It returns how many brokers there are, also when there is no such topic.
func (t numbersTopic) check(ctx context.Context) (brokers int, _ error) {
	known, err := t.admin.Metadata(kadm.WithAuthorizedOps(ctx), t.Numbers)
	if err != nil {
		return 0, forbidden(err, "topic "+t.Numbers, kadm.OpDescribe)
	}
	found := known.Topics[t.Numbers]
	if found.Err != nil {
		return len(known.Brokers), found.Err
	}
	if err := lacking(found, kadm.OpRead, kadm.OpWrite, kadm.OpDescribeConfigs); err != nil {
		return 0, err
	}
	described, err := t.admin.DescribeTopicConfigs(ctx, t.Numbers)
	if err != nil {
		return 0, err
	}
	one, err := described.On(t.Numbers, nil)
	if err := errors.Join(err, one.Err); err != nil {
		return 0, forbidden(err, "topic "+t.Numbers, kadm.OpDescribeConfigs)
	}
	at := slices.IndexFunc(one.Configs, func(one kadm.Config) bool { return one.Key == "cleanup.policy" })
	if at < 0 {
		return 0, errors.New("the broker does not tell its cleanup.policy")
	}
	if policy := strings.TrimSpace(one.Configs[at].MaybeValue()); policy != "compact" {
		return 0, fmt.Errorf("cleanup.policy is %q, not compact: what it holds would be deleted", policy)
	}
	if found.Partitions.NumReplicas() == 1 && len(known.Brokers) > 1 {
		t.logger().WarnContext(ctx, "outbox: the topic of numbers has one replica: while its broker is unavailable nothing is published, "+
			"and if that is lost, messages may be sent twice. Give it more by kafka-reassign-partitions.sh", "topic", t.Numbers)
	}
	if count := len(found.Partitions); count < store.Buckets {
		t.logger().WarnContext(ctx, "outbox: the topic of numbers has too few partitions: adding more may cause messages to be sent twice. "+
			"Let Config.Numbers name a new topic instead", "topic", t.Numbers, "partitions", count, "safe", store.Buckets)
	}
	return len(known.Brokers), nil
}

// make creates the topic in a cluster of the given size. A managed Kafka forbids some settings, so make
// retries without them, dropping the least important first.
func (t numbersTopic) make(ctx context.Context, brokers int) error {
	replicas := t.NumbersReplicas
	if replicas == 0 {
		replicas = max(1, min(safeReplicas, brokers))
	}
	settings := []struct{ name, value string }{
		{"cleanup.policy", "compact"},
		{"min.insync.replicas", "2"},
		// Only closed segments are compacted, and a new owner may have to read all that is left.
		{"min.cleanable.dirty.ratio", "0.1"}, {"segment.bytes", "16777216"},
	}
	if replicas < safeReplicas { // with two replicas, neither could be down
		settings = slices.Delete(settings, 1, 2)
	}
	asked := replicas
	for {
		chosen := make(map[string]*string)
		for _, one := range settings {
			chosen[one.name] = new(one.value)
		}
		answer, err := t.admin.CreateTopic(ctx, store.Buckets, int16(asked), chosen, t.Numbers)
		switch refused := oneOf(err, []error{kerr.PolicyViolation, kerr.InvalidConfig, kerr.InvalidReplicationFactor}); {
		case err == nil, errors.Is(err, kerr.TopicAlreadyExists): // by another process just now
			return nil
		case refused && len(settings) > 1:
			settings = settings[:len(settings)-1]
		case refused && t.NumbersReplicas == 0 && asked != asTheBroker:
			asked = asTheBroker
		default:
			if answer.ErrMessage != "" {
				err = fmt.Errorf("%w (%s)", err, answer.ErrMessage)
			}
			return fmt.Errorf("it is missing, and can't be made: %w; make it by: kafka-topics.sh --bootstrap-server %s --create --topic %s "+
				"--partitions %d --replication-factor %d --config cleanup.policy=compact",
				forbidden(err, "topic "+t.Numbers, kadm.OpCreate), t.Brokers[0], t.Numbers, store.Buckets, replicas)
		}
	}
}
