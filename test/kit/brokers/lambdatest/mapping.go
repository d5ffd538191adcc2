package lambdatest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/aws/aws-lambda-go/events"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// inRequest is how many messages SQS gives or deletes at once.
const inRequest = 10

// Mapping is an event source mapping. It is safe for concurrent use.
type Mapping struct {
	// Queue is its source. What is not deleted comes again after the queue's visibility timeout.
	Queue sqstest.Queue
	// BatchSize is a multiple of ten, which is the default.
	BatchSize int
	// ReportBatchItemFailures makes it read the answer. Without that, a call that succeeds has its whole batch deleted.
	ReportBatchItemFailures bool
}

// Poll waits up to a second for a batch, gives it to invoke, and deletes what is finished. It returns the batch, which is
// empty if there was no call.
func (m Mapping) Poll(ctx context.Context, invoke func(context.Context, []byte) ([]byte, error)) (batch []events.SQSMessage, err error) {
	for full := true; full && len(batch) < max(m.BatchSize, inRequest); {
		more, err := m.receive(ctx)
		if batch, full = append(batch, more...), len(more) == inRequest; err != nil || len(batch) == 0 {
			return nil, err
		}
	}
	event, _ := json.Marshal(events.SQSEvent{Records: batch}) // it has no type that could fail
	answer, err := invoke(ctx, event)
	var said events.SQSEventResponse
	if err == nil && m.ReportBatchItemFailures {
		err = json.Unmarshal(answer, &said)
	}
	if err != nil {
		return batch, err
	}
	var finished []types.DeleteMessageBatchRequestEntry
	for _, one := range batch {
		if !slices.Contains(said.BatchItemFailures, events.SQSBatchItemFailure{ItemIdentifier: one.MessageId}) {
			finished = append(finished, types.DeleteMessageBatchRequestEntry{Id: &one.MessageId, ReceiptHandle: &one.ReceiptHandle})
		}
	}
	if len(finished)+len(said.BatchItemFailures) != len(batch) {
		return batch, fmt.Errorf("%w: its answer names a message twice, or one that is not in the batch", ErrFailed)
	}
	for some := range slices.Chunk(finished, inRequest) {
		if _, err := m.Queue.Client.DeleteMessageBatch(ctx, &sdk.DeleteMessageBatchInput{QueueUrl: &m.Queue.URL, Entries: some}); err != nil {
			return batch, err
		}
	}
	return batch, nil
}

func (m Mapping) receive(ctx context.Context) (batch []events.SQSMessage, err error) {
	said, err := m.Queue.Client.ReceiveMessage(ctx, &sdk.ReceiveMessageInput{
		QueueUrl: &m.Queue.URL, MaxNumberOfMessages: inRequest, WaitTimeSeconds: 1,
		MessageAttributeNames: []string{"All"}, MessageSystemAttributeNames: []types.MessageSystemAttributeName{"All"},
	})
	if err != nil {
		return nil, err
	}
	for _, one := range said.Messages {
		attributes := make(map[string]events.SQSMessageAttribute)
		for name, value := range one.MessageAttributes {
			attributes[name] = events.SQSMessageAttribute{DataType: *value.DataType, StringValue: value.StringValue, BinaryValue: value.BinaryValue}
		}
		batch = append(batch, events.SQSMessage{
			MessageId: *one.MessageId, ReceiptHandle: *one.ReceiptHandle, Body: *one.Body, Attributes: one.Attributes, MessageAttributes: attributes,
			EventSource: "aws:sqs", EventSourceARN: m.Queue.ARN, AWSRegion: m.Queue.Client.Options().Region,
		})
	}
	return batch, nil
}

// Drain takes all messages out of a queue, and returns their bodies.
func Drain(ctx context.Context, from sqstest.Queue) (bodies []string, err error) {
	for {
		if left, err := from.Len(ctx); left == 0 || err != nil {
			return bodies, err
		}
		batch, err := Mapping{Queue: from}.Poll(ctx, func(context.Context, []byte) ([]byte, error) { return nil, nil })
		if err != nil {
			return nil, err
		}
		for _, one := range batch {
			bodies = append(bodies, one.Body)
		}
	}
}
