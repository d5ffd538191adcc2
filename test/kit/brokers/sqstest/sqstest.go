// Package sqstest gives tests a client of SQS and queues of their own. Its [Wire] counts requests, and adds what ElasticMQ
// lacks: throttling, lost answers, and entries of a batch that fail alone.
package sqstest

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
)

// Variable holds the endpoint.
const Variable = "ONCEBOX_SQS_URL"

// Environment returns the endpoint of [Variable], with credentials as [dynamotest.Environment] has them.
func Environment() (dynamotest.Access, error) { return dynamotest.AccessOf(Variable, "sqs") }

// NewClient returns a client of [Environment], which makes the SDK's three attempts with short pauses. wire may be nil.
func NewClient(wire *Wire) (*sdk.Client, error) {
	at, err := Environment()
	if err != nil {
		return nil, err
	}
	return sdk.New(sdk.Options{
		BaseEndpoint: &at.Endpoint, Region: at.Region, HTTPClient: cmp.Or(wire, new(Wire)),
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) { return credentialsOf(at), nil }),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.RateLimiter = ratelimit.None
			o.Backoff = retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 10 * time.Millisecond, nil })
		}),
	}), nil
}

func credentialsOf(at dynamotest.Access) aws.Credentials {
	return aws.Credentials{AccessKeyID: at.KeyID, SecretAccessKey: at.Secret, SessionToken: at.Token}
}

// Client is [NewClient] for a test, with a wire of its own.
func Client(tb testing.TB) (*sdk.Client, *Wire) {
	tb.Helper()
	wire := new(Wire)
	client, err := NewClient(wire)
	if err != nil {
		tb.Fatal(err)
	}
	return client, wire
}

// Queue is one that exists.
type Queue struct {
	Name, URL, ARN string
	// Client has created it.
	Client *sdk.Client
}

// Create creates a queue, which is a FIFO queue if its name ends in ".fifo". attributes may be nil.
func Create(ctx context.Context, client *sdk.Client, name string, attributes map[string]string) (Queue, error) {
	all := make(map[string]string)
	if maps.Copy(all, attributes); strings.HasSuffix(name, ".fifo") {
		all["FifoQueue"] = "true"
	}
	made, err := client.CreateQueue(ctx, &sdk.CreateQueueInput{QueueName: &name, Attributes: all})
	if err != nil {
		return Queue{}, err
	}
	q := Queue{Name: name, URL: *made.QueueUrl, Client: client}
	all, err = q.attributes(ctx)
	q.ARN = all["QueueArn"]
	return q, err
}

// NewQueue creates a queue that is deleted after the test. Its name is random, and ends in suffix: "" or ".fifo".
func NewQueue(tb testing.TB, suffix string, attributes map[string]string) Queue {
	tb.Helper()
	client, _ := Client(tb)
	q, err := Create(tb.Context(), client, "oncebox_"+strings.ToLower(rand.Text())+suffix, attributes)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = q.Delete(context.WithoutCancel(tb.Context())) }) // the test may have done that
	return q
}

// Delete deletes the queue.
func (q Queue) Delete(ctx context.Context) error {
	_, err := q.Client.DeleteQueue(ctx, &sdk.DeleteQueueInput{QueueUrl: &q.URL})
	return err
}

// Len returns how many messages are not deleted. On Amazon's service that may lag by a minute.
func (q Queue) Len(ctx context.Context) (messages int, err error) {
	all, err := q.attributes(ctx)
	for _, state := range []string{"", "NotVisible", "Delayed"} {
		n, _ := strconv.Atoi(all["ApproximateNumberOfMessages"+state]) // it is missing only with an error
		messages += n
	}
	return messages, err
}

// Drain receives and deletes all messages, and returns them as SQS has.
func (q Queue) Drain(ctx context.Context) (all []types.Message, err error) {
	for {
		if left, err := q.Len(ctx); err != nil || left == 0 {
			return all, err
		}
		said, err := q.Client.ReceiveMessage(ctx, &sdk.ReceiveMessageInput{
			QueueUrl: &q.URL, MaxNumberOfMessages: 10, WaitTimeSeconds: 1,
			MessageAttributeNames: []string{"All"}, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
		})
		if err != nil {
			return all, err
		}
		deletion := &sdk.DeleteMessageBatchInput{QueueUrl: &q.URL}
		for i, one := range said.Messages {
			deletion.Entries = append(deletion.Entries, types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: one.ReceiptHandle})
		}
		if all = append(all, said.Messages...); len(said.Messages) > 0 {
			if _, err := q.Client.DeleteMessageBatch(ctx, deletion); err != nil {
				return all, err
			}
		}
	}
}

func (q Queue) attributes(ctx context.Context) (map[string]string, error) {
	said, err := q.Client.GetQueueAttributes(ctx, &sdk.GetQueueAttributesInput{QueueUrl: &q.URL, AttributeNames: []types.QueueAttributeName{"All"}})
	if err != nil {
		return nil, err
	}
	return said.Attributes, nil
}
