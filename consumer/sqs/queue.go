package sqs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/internal/deadline"
)

// Limits of the service; see "Amazon SQS message quotas" in its developer guide.
const (
	mostInRequest    = 10
	mostAttributes   = 10
	mostBytes        = 1 << 20
	leastSizeLimit   = 1 << 10
	longestHidden    = 12 * time.Hour // from the receive
	longestPoll      = 20 * time.Second
	longestRetention = 14 * 24 * time.Hour
	defaultRetention = 4 * 24 * time.Hour
)

// requestTimeout bounds a request with the SDK's retries, since the SDK sets no limit of its own.
const requestTimeout = 10 * time.Second

// queue is what SQS has said of one. Only raised and asked change.
type queue struct {
	url, arn  string
	fifo      bool
	retention time.Duration
	mostBytes int
	// mostReceives is the maxReceiveCount of its redrive policy, or 0 if it has none.
	mostReceives int

	of *queues
	// raised is a later retention, as a time.Duration, and asked when that was last asked for, in Unix seconds; see [queue.keeps].
	raised, asked atomic.Int64
}

// horizon includes the time that a copy may lie in a dead-letter queue.
func (q *queue) horizon() time.Duration {
	if q.mostReceives > 0 {
		return q.retention + longestRetention
	}
	return q.retention
}

// queues finds the queues of topics. It is safe for concurrent use.
type queues struct {
	client *sdk.Client
	// created logs each queue that was missing and is created. If it is nil, none is.
	created *slog.Logger
	known   sync.Map // *queue by topic
}

var (
	topicPattern = regexp.MustCompile(`^(https?://[^@?#\s]+/)?([\w-]{1,80}|[\w-]{1,75}\.fifo)$`)
	errTopic     = errors.New(`a topic is the URL of a queue, or its name: up to 80 letters, digits, "-" and "_", and no dot but in ".fifo"`)
	errRegion    = errors.New("the queue is in another region")
	errNoClient  = errors.New("Client: missing; it is like sqs.NewFromConfig(awsConfig)")
)

func isURL(topic string) bool  { return strings.Contains(topic, "/") }
func isFIFO(topic string) bool { return strings.HasSuffix(topic, ".fifo") }

// regional finds the region in the URL of a queue: sqs.REGION.amazonaws.com, also for FIPS, an endpoint in a VPC and any other
// domain, or the former REGION.queue.amazonaws.com.
var regional = regexp.MustCompile(`^(?i)https?://(?:[^/]*\.)?(?:sqs(?:-fips)?\.((?:[a-z]+-){2,}\d+)|((?:[a-z]+-){2,}\d+)\.queue)\.`)

// check refuses a topic that is no queue of the client's region. The SDK sends each request to its own endpoint, where only the path
// of a URL counts. So a queue of the same name would get the messages.
func (all *queues) check(topic string) error {
	if !topicPattern.MatchString(topic) {
		return errTopic
	}
	if !isURL(topic) {
		return nil
	}
	region := ""
	if found := regional.FindStringSubmatch(topic); found != nil {
		region = found[1] + found[2]
	} else if strings.Contains(topic, "://queue.amazonaws.com/") {
		region = "us-east-1"
	}
	if own := all.client.Options().Region; region != "" && !strings.EqualFold(region, own) {
		return fmt.Errorf("%w: it is in %s, and the client sends to %s", errRegion, region, own)
	}
	return nil
}

// cached returns nil if the queue has not been found yet.
func (all *queues) cached(topic string) *queue {
	found, _ := all.known.Load(topic)
	q, _ := found.(*queue)
	return q
}

// find asks SQS only the first time.
func (all *queues) find(ctx context.Context, topic string) (*queue, error) {
	if q := all.cached(topic); q != nil {
		return q, nil
	}
	return all.read(ctx, topic)
}

func (all *queues) read(ctx context.Context, topic string) (*queue, error) {
	if err := all.check(topic); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := &queue{url: topic, fifo: isFIFO(topic), of: all}
	if !isURL(topic) {
		named, err := all.client.GetQueueUrl(ctx, &sdk.GetQueueUrlInput{QueueName: &topic})
		if err != nil {
			return nil, fmt.Errorf("find queue: %w", err)
		}
		q.url = aws.ToString(named.QueueUrl)
	}
	said, err := all.client.GetQueueAttributes(ctx, &sdk.GetQueueAttributesInput{QueueUrl: &q.url, AttributeNames: []types.QueueAttributeName{"All"}})
	if err != nil {
		return nil, fmt.Errorf("find queue: %w", err)
	}
	var policy struct{ MaxReceiveCount json.Number } // a number or a string
	_ = json.Unmarshal([]byte(said.Attributes["RedrivePolicy"]), &policy)
	q.arn, q.mostReceives = said.Attributes["QueueArn"], number(policy.MaxReceiveCount.String())
	q.retention = cmp.Or(time.Duration(number(said.Attributes["MessageRetentionPeriod"]))*time.Second, defaultRetention) // emulators tell none
	q.mostBytes = cmp.Or(number(said.Attributes["MaximumMessageSize"]), mostBytes)
	all.known.Store(topic, q)
	return q, nil
}

// number returns 0 for an attribute that is missing.
func number(attribute string) int {
	n, _ := strconv.Atoi(attribute)
	return n
}

func (all *queues) creates(topic string) bool { return all.created != nil && !isURL(topic) }

// open is find, and creates a missing queue if that is wanted.
func (all *queues) open(ctx context.Context, topic string) (*queue, error) {
	q, err := all.find(ctx, topic)
	if !isMissing(err) || !all.creates(topic) {
		return q, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	wanted := &sdk.CreateQueueInput{QueueName: &topic}
	if isFIFO(topic) {
		wanted.Attributes = map[string]string{"FifoQueue": "true"}
	}
	if _, err := all.client.CreateQueue(ctx, wanted); err != nil {
		return nil, fmt.Errorf("create queue: %w", err)
	}
	all.created.InfoContext(ctx, "topic was missing, and is created", "topic", topic)
	q, err = all.read(ctx, topic)
	for isMissing(err) && deadline.Sleep(ctx, time.Second) { // CreateQueue's reference asks for that second
		q, err = all.read(ctx, topic)
	}
	return q, err
}
