package rig

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// DynamoDB is a store as one process has it, and a table for its handlers.
type DynamoDB struct {
	*dynamodb.Store
	Client *sdk.Client
	// Wire carries the requests of Client.
	Wire *dynamotest.Client
	// Books is the handlers' table. Its items have an "id" and a "note".
	Books *string
}

// OpenDynamoDB returns a store at an endpoint, which defaults to that of the environment. Its client repeats requests as the
// SDK does, but after shorter pauses.
func OpenDynamoDB(endpoint string, config dynamodb.Config) (*DynamoDB, error) {
	access, err := dynamotest.Environment()
	if err != nil {
		return nil, err
	}
	d := &DynamoDB{Wire: new(dynamotest.Client), Books: aws.String(config.Table + "_books")}
	d.Client = sdk.New(sdk.Options{
		BaseEndpoint: aws.String(cmp.Or(endpoint, access.Endpoint)), Region: access.Region, HTTPClient: d.Wire,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: access.KeyID, SecretAccessKey: access.Secret, SessionToken: access.Token}, nil
		}),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.RateLimiter, o.Backoff = ratelimit.None, retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 5 * time.Millisecond, nil })
		}),
	}, dynamodb.Guard)
	d.Store, err = dynamodb.New(d.Client, config)
	return d, err
}

// Create makes both tables, or none.
func (d *DynamoDB) Create(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			_ = d.Remove(ctx) // of those that are there
		}
	}()
	_, err = d.Client.CreateTable(ctx, &sdk.CreateTableInput{
		TableName: d.Books, BillingMode: types.BillingModePayPerRequest,
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("id"), AttributeType: types.ScalarAttributeTypeS}},
	})
	if err = errors.Join(err, d.Prepare(ctx)); err != nil {
		return err
	}
	return Until(ctx, "the table is created", func() bool { // minidyn never calls it active
		said, err := d.Client.DescribeTable(ctx, &sdk.DescribeTableInput{TableName: d.Books})
		return err == nil && said.Table.TableStatus != types.TableStatusCreating
	})
}

// Remove deletes both tables.
func (d *DynamoDB) Remove(ctx context.Context) (err error) {
	for _, table := range []string{d.Table(), *d.Books} {
		_, failure := d.Client.DeleteTable(context.WithoutCancel(ctx), &sdk.DeleteTableInput{TableName: &table})
		err = errors.Join(err, failure)
	}
	return err
}

type item = map[string]types.AttributeValue

func text(value string) types.AttributeValue { return &types.AttributeValueMemberS{Value: value} }

func textOf(value types.AttributeValue) string {
	if v, is := value.(*types.AttributeValueMemberS); is {
		return v.Value
	}
	return ""
}

// Put is an action that writes a note into the books.
func (d *DynamoDB) Put(id, note string) types.TransactWriteItem {
	return types.TransactWriteItem{Put: &types.Put{TableName: d.Books, Item: item{"id": text(id), "note": text(note)}}}
}

// Replace is like Put, on the condition that the note is still as [DynamoDB.Note] has returned it.
func (d *DynamoDB) Replace(id, seen, note string) types.TransactWriteItem {
	action := d.Put(id, note)
	action.Put.ConditionExpression = aws.String("attribute_not_exists(id)")
	if seen != "" {
		action.Put.ConditionExpression, action.Put.ExpressionAttributeValues = aws.String("note = :seen"), item{":seen": text(seen)}
	}
	return action
}

// Note returns a note of the books; it is empty if there is none.
func (d *DynamoDB) Note(ctx context.Context, id string) (string, error) {
	said, err := d.Client.GetItem(ctx, &sdk.GetItemInput{TableName: d.Books, Key: item{"id": text(id)}, ConsistentRead: aws.Bool(true)})
	if err != nil {
		return "", err
	}
	return textOf(said.Item["note"]), nil
}

// Notes returns all notes of the books, in no order.
func (d *DynamoDB) Notes(ctx context.Context) (notes []string, err error) {
	for pages := sdk.NewScanPaginator(d.Client, &sdk.ScanInput{TableName: d.Books, ConsistentRead: aws.Bool(true)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, one := range page.Items {
			notes = append(notes, textOf(one["note"]))
		}
	}
	return notes, nil
}
