package main

import (
	"context"
	"strconv"

	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// plainSQS receives ten messages, handles them in turn, and deletes them in one request. A service also runs one at a time by default.
func plainSQS(ctx context.Context, t *turn) error {
	client, err := sqstest.NewClient(nil)
	if err != nil {
		return err
	}
	return t.withTopic(ctx, brokers.SQS, func(_ brokers.Broker, topic string) error {
		queue, err := client.GetQueueUrl(ctx, &sdk.GetQueueUrlInput{QueueName: &topic})
		if err != nil {
			return err
		}
		return t.auditInvoices(ctx, runDuring(ctx, func(running context.Context) error {
			for {
				err := t.billOneReceive(running, client, queue.QueueUrl)
				if running.Err() != nil {
					return nil //nolint:nilerr // the end of the turn has cancelled the request
				}
				if err != nil {
					return err
				}
			}
		}, t.awaitAll))
	})
}

func (t *turn) billOneReceive(ctx context.Context, client *sdk.Client, queueURL *string) error {
	received, err := client.ReceiveMessage(ctx, &sdk.ReceiveMessageInput{QueueUrl: queueURL, MaxNumberOfMessages: 10, WaitTimeSeconds: 20, VisibilityTimeout: int32(patience.Seconds())})
	if err != nil || len(received.Messages) == 0 {
		return err
	}
	deletion := &sdk.DeleteMessageBatchInput{QueueUrl: queueURL}
	for i, msg := range received.Messages {
		if err := t.billPlainly(ctx, []byte(*msg.Body)); err != nil {
			return err
		}
		deletion.Entries = append(deletion.Entries, types.DeleteMessageBatchRequestEntry{Id: new(strconv.Itoa(i)), ReceiptHandle: msg.ReceiptHandle})
	}
	_, err = client.DeleteMessageBatch(ctx, deletion)
	return err
}

func serviceOnSQS(ctx context.Context, t *turn) error {
	client, err := sqstest.NewClient(nil)
	if err != nil {
		return err
	}
	return t.withTopic(ctx, brokers.SQS, func(_ brokers.Broker, topic string) error {
		return t.serveTopic(ctx, defaultsOn(sqs.Broker{Client: client}), topic)
	})
}
