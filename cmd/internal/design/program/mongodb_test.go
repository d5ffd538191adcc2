package program_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// withMongo reads a program with these bodies of main and of its handler.
func withMongo(t *testing.T, main, handler string) design.Facts {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import (
	"context"
	"example.com/other"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/oncebox/oncebox"; "github.com/oncebox/oncebox/consumer"; "github.com/oncebox/oncebox/store/mongodb"
	"go.mongodb.org/mongo-driver/v2/mongo"
)
type Order struct{ ID string }
var (shop *mongo.Database; given *mongodb.Store)
func main() {`+main+`}
func bill(ctx context.Context, db *mongo.Database, o Order) error {`+handler+`; return nil }
func save(ctx context.Context, in *mongo.Collection) { in.InsertOne(ctx, nil) }
func plain(msg *message.Message) error { shop.Collection("bills").InsertOne(msg.Context(), nil); return nil }
`), 0o600))
	return read(t, dir)
}

func TestRead_TheStoreIsMongoDBOnlyIfTheSourceShowsIt(t *testing.T) {
	t.Parallel()
	for main, database := range map[string]string{
		`mongodb.New(shop, mongodb.Config{})`:                                         design.MongoDB,
		`mongodb.Connect("", mongodb.Config{})`:                                       design.MongoDB,
		`oncebox.New(oncebox.On(given), oncebox.Config{})`:                            design.MongoDB,
		`oncebox.New(oncebox.On(other.Store()), oncebox.Config{})`:                    "",
		`mongo.Connect(nil); oncebox.New(oncebox.Postgres(""), oncebox.Config{})`:     "PostgreSQL",
		`mongodb.New(shop, nil); oncebox.New(oncebox.Postgres(""), oncebox.Config{})`: "PostgreSQL",
	} {
		facts := withMongo(t, main, "")
		require.Equal(t, database, facts.Database.Is, main)
		require.Equal(t, database == design.MongoDB, facts.On(design.MongoDB), main)
	}
	both := design.New(withMongo(t, `mongodb.New(shop, nil); oncebox.Postgres("")`, ""))
	require.Contains(t, both.Unverified[0].Text.String(), "Two stores were found")
}

func TestRead_TheContextOfAWriteDecidesHowItCommits(t *testing.T) {
	t.Parallel()
	const service = `s := oncebox.New(oncebox.On(given), oncebox.Config{}); oncebox.Handle(s, "billing", "orders", bill)`
	for handler, how := range map[string]design.Commit{
		`db.Collection("bills").InsertOne(ctx, o)`:                                        design.WithClaim,
		`shop.Collection("bills").UpdateOne(ctx, o, o)`:                                   design.WithClaim,
		`save(ctx, db.Collection("bills"))`:                                               design.WithClaim,
		`ctx, end := context.WithCancel(ctx); defer end(); save(ctx, db.Collection("b"))`: design.WithClaim,
		`db.Collection("bills").InsertOne(context.Background(), o)`:                       design.OtherContext,
		`save(ctx, db.Collection("a")); save(mongodb.Outside(ctx), db.Collection("b"))`:   design.OtherContext,
		`db.Collection("bills").InsertOne(other.Context(ctx), o)`:                         design.Unfollowed,
		`other.Save(ctx, db.Collection("bills"))`:                                         design.Unfollowed,
		`other.Save(ctx, db)`: design.Unfollowed,
		`db.Client().UseSession(ctx, func(ctx context.Context) error { db.Collection("b").InsertOne(ctx, o); return nil })`: design.Unfollowed,
		`db.Collection("bills").FindOne(ctx, o)`: design.NoTransaction,
	} {
		require.Equal(t, how, withMongo(t, service, handler).Actions[0].Commit.Is, handler)
	}
	plain := withMongo(t, `billing, _ := consumer.New(given, consumer.Config{Name: "billing", Key: consumer.Metadata("id")})
		router := &message.Router{}
		router.AddConsumerHandler("bills", "orders", nil, plain).AddMiddleware(billing.Middleware)`, "").Actions[0]
	require.Equal(t, design.Write{Table: "bills", Tx: true, Inserts: "document"}, plain.Writes[0].Is)
}
