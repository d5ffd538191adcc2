package dynamodb_test

import (
	"context"
	"crypto/rand"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// patience bounds every wait for a fact.
const patience = 2 * time.Minute

type item = map[string]types.AttributeValue

func text(value string) types.AttributeValue { return &types.AttributeValueMemberS{Value: value} }

// connect returns a client that repeats requests as the SDK does, but at once.
func connect(t *testing.T, over *dynamotest.Client, more ...func(*sdk.Options)) *sdk.Client {
	t.Helper()
	access, err := dynamotest.Environment()
	require.NoError(t, err)
	return sdk.New(sdk.Options{
		BaseEndpoint: &access.Endpoint, Region: access.Region, HTTPClient: over,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: access.KeyID, SecretAccessKey: access.Secret, SessionToken: access.Token}, nil
		}),
		Retryer: retry.NewStandard(func(o *retry.StandardOptions) {
			o.RateLimiter, o.Backoff = ratelimit.None, retry.BackoffDelayerFunc(func(int, error) (time.Duration, error) { return 0, nil })
		}),
	}, more...)
}

// bed is a store in a table of its own, and a table for business writes.
type bed struct {
	*dynamodb.Store
	t      *testing.T
	wire   *dynamotest.Client
	client *sdk.Client
	config dynamodb.Config
	books  *string
}

func open(t *testing.T, config dynamodb.Config) *bed {
	t.Helper()
	config.Table = "test-" + rand.Text()[:10]
	b := (&bed{t: t, config: config, books: aws.String(config.Table + "-books")}).another()
	require.NoError(t, b.Prepare(t.Context()))
	_, err := b.client.CreateTable(t.Context(), &sdk.CreateTableInput{
		TableName: b.books, BillingMode: types.BillingModePayPerRequest,
		KeySchema:            []types.KeySchemaElement{{AttributeName: aws.String("id"), KeyType: types.KeyTypeHash}},
		AttributeDefinitions: []types.AttributeDefinition{{AttributeName: aws.String("id"), AttributeType: types.ScalarAttributeTypeS}},
	})
	require.NoError(t, err)
	require.NoError(t, sdk.NewTableExistsWaiter(b.client, dynamodb.UntilCreated).Wait(t.Context(), &sdk.DescribeTableInput{TableName: b.books}, patience))
	t.Cleanup(func() {
		for _, table := range []*string{&config.Table, b.books} {
			_, _ = connect(t, new(dynamotest.Client)).DeleteTable(context.WithoutCancel(t.Context()), &sdk.DeleteTableInput{TableName: table})
		}
	})
	return b
}

// another returns the bed of another process on the same tables.
func (b *bed) another() *bed {
	b.t.Helper()
	other := &bed{t: b.t, wire: new(dynamotest.Client), config: b.config, books: b.books}
	other.client = connect(b.t, other.wire, dynamodb.Guard)
	var err error
	other.Store, err = dynamodb.New(other.client, b.config)
	require.NoError(b.t, err)
	return other
}

// entry is a write that has no condition: what runs twice is there twice.
func (b *bed) entry(value string) types.TransactWriteItem {
	return types.TransactWriteItem{Put: &types.Put{TableName: b.books, Item: item{"id": text(rand.Text()), "entry": text(value)}}}
}

// impossible is an action whose condition fails.
func (b *bed) impossible() types.TransactWriteItem {
	return types.TransactWriteItem{ConditionCheck: &types.ConditionCheck{
		TableName: b.books, Key: item{"id": text(rand.Text())}, ConditionExpression: aws.String("attribute_exists(id)"),
	}}
}

func (b *bed) scan(ctx context.Context, table *string) (all []item, err error) {
	for pages := sdk.NewScanPaginator(b.client, &sdk.ScanInput{TableName: table, ConsistentRead: aws.Bool(true)}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Items...)
	}
	return all, nil
}

func (b *bed) read(ctx context.Context) (values []string, err error) {
	all, err := b.scan(ctx, b.books)
	for _, one := range all {
		if value, is := one["entry"].(*types.AttributeValueMemberS); is {
			values = append(values, value.Value)
		}
	}
	return values, err
}

func (b *bed) booked(values ...string) {
	b.t.Helper()
	found, err := b.read(b.t.Context())
	require.NoError(b.t, err)
	require.ElementsMatch(b.t, values, found)
}

var billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}

func claimOf(t *testing.T, id string) store.Claim {
	t.Helper()
	claimID, err := dedup.NewClaimID(billing.Name, dedup.Key{Scope: dedup.Global, ID: id})
	require.NoError(t, err)
	return store.Claim{ID: claimID, Consumer: billing}
}

// begin returns a unit with its handler's context.
func (b *bed) begin(id string) (store.Unit, context.Context) {
	b.t.Helper()
	unit, held, err := b.Begin(b.t.Context(), claimOf(b.t, id))
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	return unit, unit.Context(b.t.Context())
}
