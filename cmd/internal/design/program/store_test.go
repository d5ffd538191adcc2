package program_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// withStores reads a program with these bodies of main and of its handler.
func withStores(t *testing.T, main, handler string) design.Facts {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import (
	"context"; "time"
	"example.com/other"
	"github.com/aws/aws-sdk-go-v2/aws"; sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"; "github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/oncebox/oncebox"; "github.com/oncebox/oncebox/store/dynamodb"; "github.com/oncebox/oncebox/store/redis"
)
type Order struct{ ID string }
var (client *sdk.Client; table *dynamodb.Store; keys *redis.Store)
var put = types.TransactWriteItem{Put: &types.Put{TableName: aws.String("bills")}}
func main() {`+main+`}
func bill(ctx context.Context, tx *dynamodb.Tx, o Order) error {`+handler+`; return nil }
`), 0o600))
	return read(t, dir)
}

const billing = `; oncebox.Handle(s, "billing", "orders", bill)`

func TestRead_TheSettingsOfRedis(t *testing.T) {
	t.Parallel()
	for config, want := range map[string][3]string{
		`redis.Config{Keeps: redis.MayForget}`:                                       {"MayForget", "oncebox", "168h0m0s"},
		`redis.Config{Keeps: redis.ByReplicas(2), Prefix: "shop", Grace: time.Hour}`: {"ByReplicas(2)", "shop", "1h0m0s"},
		`redis.Config{Keeps: redis.ByReplicas(other.N()), Prefix: other.Name()}`:     {"ByReplicas(n)", "", "168h0m0s"},
		`other.Config()`: {"", "", "0s"},
	} {
		facts := withStores(t, `redis.New(nil, `+config+`)`, "")
		store := facts.Store.Is
		require.Equal(t, design.Redis, facts.Database.Is, config)
		require.Equal(t, want, [3]string{store.Keeps.Is, store.Place.Is, store.Grace.Is.String()}, config)
	}
}

func TestRead_TheSettingsOfDynamoDB(t *testing.T) {
	t.Parallel()
	store := withStores(t, `dynamodb.New(client, dynamodb.Config{Table: "shop", SkewBuffer: time.Minute, OnlyWriter: true})`, "").Store.Is
	require.Equal(t, []any{design.DynamoDB, "shop", time.Minute, true}, []any{store.Name, store.Place.Is, store.SkewBuffer.Is, store.OnlyWriter.Is})
	store = withStores(t, `oncebox.New(oncebox.On(table), oncebox.Config{})`, "").Store.Is
	require.Equal(t, design.Store{Name: design.DynamoDB}, store, "nothing is assumed of a store that is made elsewhere")
}

func TestRead_OfTwoStoresOneIsDescribed(t *testing.T) {
	t.Parallel()
	for main, want := range map[string][2]string{
		`redis.New(nil, nil); oncebox.Postgres("")`:   {"", design.Redis},
		`redis.New(nil, nil); dynamodb.New(nil, nil)`: {design.Redis, design.DynamoDB},
		`redis.New(nil, nil); oncebox.On(keys)`:       {design.Redis, ""},
	} {
		facts := withStores(t, main, "")
		require.Equal(t, want, [2]string{facts.Store.Is.Name, facts.OtherStore.Is}, main)
	}
}

func TestRead_AnItemCommitsWithTheClaimIfItIsAdded(t *testing.T) {
	t.Parallel()
	const service = `s := oncebox.New(oncebox.On(table), oncebox.Config{})` + billing
	for handler, how := range map[string]design.Commit{
		`tx.Add(put)`:                design.WithClaim,
		`dynamodb.AddSeen(ctx, put)`: design.WithClaim,
		`tx.Add(put); client.PutItem(ctx, &sdk.PutItemInput{})`: design.ByClient,
		`other.Table().UpdateItem(ctx, o)`:                      design.Unfollowed,
		`tx.Add(put); other.Save(ctx, client)`:                  design.Unfollowed,
		`client.GetItem(ctx, nil)`:                              design.NoTransaction,
	} {
		require.Equal(t, how, withStores(t, service, handler).Actions[0].Commit.Is, handler)
	}
	require.Equal(t, design.Write{Table: "bills", Tx: true, Inserts: design.Item}, withStores(t, service, `tx.Add(put)`).Actions[0].Writes[0].Is)
}

func TestRead_ATransactionOnRedisIsAnOpenPoint(t *testing.T) {
	t.Parallel()
	plan := design.New(withStores(t, `s := oncebox.New(oncebox.On(keys), oncebox.Config{})`+billing, ""))
	require.Equal(t, "not-offered", plan.Open[0].Rule)
	require.Empty(t, plan.Relays)
}
