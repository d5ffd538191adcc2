package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	awssqs "github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

const invoices = "invoices"

// account holds the tables and queues that the function expects.
type account struct {
	db                     *sdk.Client
	st                     *dynamodb.Store
	orders, dead, invoiced sqstest.Queue
	env                    []string // of an instance
	used                   bool     // the names were free, so they may be deleted
}

func (a *account) create(ctx context.Context) error {
	tables, noTables := dynamotest.Environment()
	queues, noQueues := sqstest.Environment()
	client, _ := sqstest.NewClient(nil) // its error is noQueues
	if err := errors.Join(noTables, noQueues); err != nil {
		return err
	}
	if tables.KeyID != "dummy" || queues.KeyID != "dummy" {
		return errors.New("this creates and deletes tables and queues, so it takes only emulators on loopback")
	}
	a.env = []string{
		"AWS_ENDPOINT_URL=" + tables.Endpoint, "AWS_ENDPOINT_URL_SQS=" + queues.Endpoint, "AWS_REGION=" + tables.Region,
		"AWS_ACCESS_KEY_ID=dummy", "AWS_SECRET_ACCESS_KEY=dummy", "AWS_EC2_METADATA_DISABLED=true",
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull,
	}
	a.db = sdk.New(sdk.Options{BaseEndpoint: &tables.Endpoint, Region: tables.Region, Credentials: client.Options().Credentials}, dynamodb.Guard)
	return a.deploy(ctx, client)
}

func (a *account) deploy(ctx context.Context, client *awssqs.Client) (err error) {
	for _, name := range []string{invoices, dynamodb.DefaultTable, "orders", "orders-dead", "invoiced.fifo"} {
		_, noTable := a.db.DescribeTable(ctx, &sdk.DescribeTableInput{TableName: &name})
		if _, noQueue := client.GetQueueUrl(ctx, &awssqs.GetQueueUrlInput{QueueName: &name}); noTable == nil || noQueue == nil {
			return fmt.Errorf("the emulators have %q already: use empty ones", name)
		}
	}
	a.used = true
	if a.dead, err = sqstest.Create(ctx, client, "orders-dead", nil); err != nil {
		return err
	}
	a.orders, err = sqstest.Create(ctx, client, "orders", map[string]string{
		"VisibilityTimeout": fmt.Sprint(timeout.Seconds() + 2),
		"RedrivePolicy":     fmt.Sprintf(`{"deadLetterTargetArn": %q, "maxReceiveCount": 100}`, a.dead.ARN),
	})
	if err != nil {
		return err
	}
	if a.invoiced, err = sqstest.Create(ctx, client, "invoiced.fifo", nil); err != nil {
		return err
	}
	if a.st, err = dynamodb.New(a.db, dynamodb.Config{}); err != nil {
		return err
	}
	_, err = a.db.CreateTable(ctx, &sdk.CreateTableInput{
		TableName: new(invoices), BillingMode: types.BillingModePayPerRequest,
		KeySchema:            []types.KeySchemaElement{{AttributeName: new("id"), KeyType: types.KeyTypeHash}},
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: new("id"), AttributeType: types.ScalarAttributeTypeS}},
	})
	return errors.Join(err, a.st.Prepare(ctx))
}

// remove ignores errors: the next run names what is left.
func (a *account) remove(ctx context.Context) {
	if !a.used {
		return
	}
	for _, name := range []string{invoices, dynamodb.DefaultTable} {
		_, _ = a.db.DeleteTable(ctx, &sdk.DeleteTableInput{TableName: &name})
	}
	for _, one := range []sqstest.Queue{a.orders, a.dead, a.invoiced} {
		if one.URL != "" {
			_ = one.Delete(ctx)
		}
	}
}
