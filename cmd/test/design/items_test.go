package design_test

import (
	"context"
	"crypto/rand"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
	"github.com/oncebox/oncebox/store/redis"
)

var examples = map[string]string{design.Redis: "../../../examples/redis-store", design.DynamoDB: "../../../examples/dynamodb"}

// itemsShop has every kind of action that a store offers.
func itemsShop(t *testing.T, name string) design.Plan {
	facts, example := designtest.Shop(), planOf(t, examples[name])
	facts.Database, facts.Store, facts.Sweeps, facts.Relays, facts.Schema = example.Database, example.Store, example.Sweeps, example.Relays, example.Schema
	facts.Actions = slices.DeleteFunc(facts.Actions, func(one design.Action) bool {
		return one.Kind == design.Saga || name == design.Redis && one.Guard.Is == design.Transaction
	})
	for at, one := range facts.Actions {
		for i := range one.Writes {
			one.Writes[i].Is.Inserts = design.Item
		}
		if name == design.Redis {
			facts.Actions[at].Writes = nil
		}
	}
	return design.New(design.Merge(facts))
}

func TestItems_TheDocumentHasNoWordOfAnotherStore(t *testing.T) {
	t.Parallel()
	const others = `postgres|sql|pgx|pg_|mongo|on conflict|oncebox (bench|sweep|migrate)|\.sweeper|(?-i:COMMIT)|\\` + "`" + `|[^\\\w]_id|\b(ddl|rows?|columns? must|pool|collections?|primary keys?)\b`
	for name, want := range map[string]struct {
		foreign string
		said    []string
	}{
		design.Redis:    {`dynamo|\btables?\b|skew|redriven|dead redrive`, []string{"`{example:3f}`", "`ByService`", "noeviction", "another 7 days", "Redis’s clock"}},
		design.DynamoDB: {`redis|\btables grow`, []string{"`example-oncebox`", "`SkewBuffer`: 5 s", "`TransactWriteItems`", "another 30 days", "global table"}},
	} {
		foreign := regexp.MustCompile(`(?i).*(` + others + `|` + want.foreign + `).*`)
		for _, plan := range []design.Plan{planOf(t, examples[name]), itemsShop(t, name)} {
			for _, plan.Brief = range []bool{true, false} {
				plan.Diagrams = design.AllDiagrams
				text := markdownOf(t, plan)
				require.Empty(t, foreign.FindAllString(strings.ReplaceAll(text, "\\`1\\`", ""), -1), name) // that is in an answer
				for _, said := range append(want.said, "needs no sweeper", "Not offered") {
					require.Contains(t, text, said)
				}
			}
		}
	}
	require.Contains(t, markdownOf(t, planOf(t, examples[design.DynamoDB])), "| `example-invoices` | with the claim |")
	shop := markdownOf(t, itemsShop(t, design.DynamoDB))
	require.Contains(t, shop, "After 35 s", "a lease with its buffer")
	require.Contains(t, shop, "until 35 s have passed")
}

func TestItems_DefaultsAreThoseOfTheStores(t *testing.T) {
	t.Parallel()
	read := func(name string) design.Store {
		folder := t.TempDir()
		source := `package main; import st "github.com/oncebox/oncebox/store/` + name + `"; func main() { st.New(nil, st.Config{}) }`
		require.NoError(t, os.WriteFile(filepath.Join(folder, "main.go"), []byte(source), 0o600))
		return planOf(t, folder).Store.Is
	}
	said := read("redis")
	require.Equal(t, []any{redis.DefaultPrefix, redis.DefaultGrace}, []any{said.Place.Is, said.Grace.Is})
	said = read("dynamodb")
	require.Equal(t, []any{dynamodb.DefaultTable, dynamodb.DefaultGrace, 5 * time.Second}, []any{said.Place.Is, said.Grace.Is, said.SkewBuffer.Is})
}

var someKey = dedup.Key{Scope: "tenant", ID: "order-1"}

func storeAnswer(t *testing.T, st consumer.LeasedStore) {
	leased, err := consumer.NewLeased(st, consumer.LeasedConfig{
		Config: consumer.Config{Name: "payments", Key: consumer.NoMessages()}, Recovery: consumer.Manual(), Answers: consumer.AnswerConfig{MaxBytes: 100},
	})
	require.NoError(t, err)
	_, err = leased.Do(t.Context(), consumer.Request{Key: someKey}, func(context.Context) (store.Answer, error) {
		return store.Answer{Body: []byte("paid")}, nil
	})
	require.NoError(t, err)
}

// requireListed checks that the layout has each name.
func requireListed(t *testing.T, store string, names []string) {
	layout := strings.Join(slices.Collect(maps.Keys(listed(t, itemsShop(t, store), "store", 1))), "|")
	require.NotEmpty(t, names)
	for _, name := range names {
		require.Regexp(t, "^("+strings.ReplaceAll(layout, "…", "[0-9a-f]+")+")$", name)
	}
}

func TestItems_TheKeysOfRedisAreInTheLayout(t *testing.T) {
	t.Parallel()
	options, err := goredis.ParseURL(os.Getenv("ONCEBOX_REDIS_URL"))
	require.NoError(t, err, "run this as: go run ./test/env -redis -- go test -run TestItems ./cmd/test/design")
	client, prefix := goredis.NewClient(options), rand.Text()
	defer client.Close()
	st, err := redis.New(client, redis.Config{Keeps: redis.MayForget, Prefix: prefix})
	require.NoError(t, err)
	storeAnswer(t, st)
	keys, err := client.Keys(t.Context(), "*"+prefix+"*").Result()
	require.NoError(t, err)
	require.NoError(t, client.Del(t.Context(), keys...).Err())
	for i, key := range keys {
		keys[i] = regexp.MustCompile(`^\{`+prefix+`:[0-3][0-9a-f]\}`).ReplaceAllString(key, "")
	}
	requireListed(t, design.Redis, keys)
}

func TestItems_TheTableOfDynamoDBIsAsDescribed(t *testing.T) {
	t.Parallel()
	access, err := dynamotest.Environment()
	require.NoError(t, err)
	client := sdk.New(sdk.Options{BaseEndpoint: &access.Endpoint, Region: access.Region, Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
		return aws.Credentials{AccessKeyID: access.KeyID, SecretAccessKey: access.Secret, SessionToken: access.Token}, nil
	})}, dynamodb.Guard)
	table := "design-" + rand.Text()
	st, err := dynamodb.New(client, dynamodb.Config{Table: table})
	require.NoError(t, err)
	require.NoError(t, st.Prepare(t.Context()))
	defer client.DeleteTable(t.Context(), &sdk.DeleteTableInput{TableName: &table})
	storeAnswer(t, st)
	require.NoError(t, st.Transact(t.Context(), func(ctx context.Context, _ *dynamodb.Tx) error {
		return outbox.Append(ctx, st, outbox.Message{Topic: "now", Key: "order-1"}, outbox.Message{Topic: "later", Delay: dynamodb.DefaultGrace})
	}))
	all, err := client.Scan(t.Context(), &sdk.ScanInput{TableName: &table, ConsistentRead: aws.Bool(true)})
	require.NoError(t, err)
	made, err := client.DescribeTable(t.Context(), &sdk.DescribeTableInput{TableName: &table})
	require.NoError(t, err)

	var names, parts []string
	for _, one := range all.Items {
		names, parts = append(names, one["pk"].(*types.AttributeValueMemberS).Value), slices.AppendSeq(parts, maps.Keys(one))
	}
	requireListed(t, design.DynamoDB, names)
	for _, one := range made.Table.GlobalSecondaryIndexes {
		parts = slices.DeleteFunc(append(parts, *one.IndexName), func(part string) bool {
			return part == *one.KeySchema[0].AttributeName || part == *one.KeySchema[1].AttributeName
		})
	}
	text := markdownOf(t, itemsShop(t, design.DynamoDB))
	for _, part := range parts {
		require.Contains(t, text, "`"+part+"`")
	}
}
