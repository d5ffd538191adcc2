package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	awssqs "github.com/aws/aws-sdk-go-v2/service/sqs"
	sqstypes "github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
)

// bodyOf is an order, and also its event. Its total is 1, so its invoice shows how often it was billed.
func bodyOf(id string) string { return fmt.Sprintf(`{"order_id":%q,"total":"1"}`, id) }

func fails(order int) bool { return order%100 == 3 }

// place sends the orders, every third twice. It closes the invoices of those that are to fail.
func (a *account) place(ctx context.Context, orders int) (sent int, err error) {
	var all []sqstypes.SendMessageBatchRequestEntry
	add := func(order int) {
		all = append(all, sqstypes.SendMessageBatchRequestEntry{Id: new(strconv.Itoa(len(all))), MessageBody: new(bodyOf(strconv.Itoa(order)))})
	}
	for order := range orders {
		if add(order); order%3 == 0 {
			add((order + 30) % orders) // often in a batch that another instance runs at the same time
		}
		if fails(order) {
			closed := map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: strconv.Itoa(order)}, "closed_on": &types.AttributeValueMemberS{Value: "Friday"}}
			if _, err := a.db.PutItem(ctx, &sdk.PutItemInput{TableName: new(invoices), Item: closed}); err != nil {
				return 0, err
			}
		}
	}
	for batch := range slices.Chunk(all, 10) {
		said, err := a.orders.Client.SendMessageBatch(ctx, &awssqs.SendMessageBatchInput{QueueUrl: &a.orders.URL, Entries: batch})
		if err != nil {
			return 0, err
		}
		sent += len(said.Successful)
	}
	return sent, nil
}

// books count orders. A healthy one has one invoice and one event; a failing one has neither, and is a dead letter.
type books struct{ failing, dead, deadHealthy, deadInSQS, lost, doubled int }

func (a *account) audit(ctx context.Context, orders int) (b books, err error) {
	billed, ofInvoices := a.billed(ctx)
	events, ofEvents := lambdatest.Drain(ctx, a.invoiced)
	letters, ofLetters := a.st.Letters(ctx, "billing", 1000)
	b.deadInSQS, err = a.dead.Len(ctx)
	announced, dead := make(map[string]int), make(map[string]int)
	for _, body := range events {
		announced[body]++
	}
	for _, letter := range letters { // each copy of an order has its own
		dead[string(letter.Payload)] = 1
	}
	for order := range orders {
		body, due := bodyOf(strconv.Itoa(order)), 1
		if fails(order) {
			due, b.failing, b.lost = 0, b.failing+1, b.lost+1-dead[body]
		} else {
			b.deadHealthy += dead[body]
		}
		b.lost += max(due-min(billed[body], announced[body]), 0)
		b.doubled += max(max(billed[body], announced[body])-due, 0)
	}
	b.dead = len(dead)
	return b, errors.Join(ofInvoices, ofEvents, ofLetters, err)
}

// billed returns how often each order was billed, by its body.
func (a *account) billed(ctx context.Context) (map[string]int, error) {
	times := make(map[string]int)
	for pages := sdk.NewScanPaginator(a.db, &sdk.ScanInput{TableName: new(invoices), ConsistentRead: new(true)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, invoice := range page.Items {
			id, _ := invoice["id"].(*types.AttributeValueMemberS)
			if due, has := invoice["due"].(*types.AttributeValueMemberN); has {
				times[bodyOf(id.Value)], _ = strconv.Atoi(due.Value) // another text counts as lost
			}
		}
	}
	return times, nil
}
