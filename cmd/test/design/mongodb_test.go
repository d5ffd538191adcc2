package design_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/design/program"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/store/mongodb"
)

// mongoShop has every kind of action, on MongoDB.
func mongoShop() design.Plan {
	facts := designtest.Shop()
	facts.Database.Is, facts.Store = design.MongoDB, design.Fact[design.Store]{Is: design.Store{Name: design.MongoDB}, From: facts.Database.From}
	for _, one := range facts.Actions {
		for i := range one.Writes {
			one.Writes[i].Is.Inserts, one.Writes[i].Is.Conflict = "document", false
		}
	}
	return design.New(design.Merge(facts))
}

func planOf(t *testing.T, folder string) design.Plan {
	facts, err := program.Read(folder)
	require.NoError(t, err)
	return design.New(design.Merge(facts))
}

func markdownOf(t *testing.T, plan design.Plan) string {
	written, err := document.Write(chapters.Write(plan, time.Time{}), document.Markdown, document.Single)
	require.NoError(t, err)
	return string(written[0].Content)
}

func TestMongoDB_TheDocumentHasNoWordOfPostgres(t *testing.T) {
	t.Parallel()
	example := planOf(t, "../../../examples/mongodb")
	foreign := regexp.MustCompile(`(?i).*(postgres|sql|pgx|pg_|on conflict|oncebox bench|\b(ddl|tables?|rows?|pool|primary keys?)\b).*`)
	for _, plan := range []design.Plan{example, mongoShop()} {
		for _, plan.Brief = range []bool{true, false} {
			plan.Diagrams = design.AllDiagrams
			text := markdownOf(t, plan)
			require.Empty(t, foreign.FindAllString(text, -1))
			for _, said := range []string{"`oncebox_claims`", "write conflict", "majority", "about 7 s", "TTL index"} {
				require.Contains(t, text, said)
			}
		}
	}
	text := markdownOf(t, example)
	require.Contains(t, text, "| `invoices` | with the claim |")
	require.Contains(t, text, "`readWrite`")
	require.NotContains(t, text, "oncebox_sagas")
}

// The columns of the list of collections.
const fieldsColumn, indexesColumn, shardKeyColumn = 2, 3, 4

// described returns the lines of a column, by collection.
func described(t *testing.T, column int) map[string][]string {
	return listed(t, mongoShop(), "collections", column)
}

// listed returns the lines of a column in a section's table, by the first column.
func listed(t *testing.T, plan design.Plan, id string, column int) map[string][]string {
	found := make(map[string][]string)
	for _, section := range chapters.Write(plan, time.Time{}).Sections {
		for _, block := range section.Blocks {
			if table, is := block.(document.Table); is && section.ID == id {
				for _, row := range table.Rows {
					found[row.Cells[0].String()] = strings.FieldsFunc(row.Cells[column].String(), func(r rune) bool { return r == '\n' })
				}
			}
		}
	}
	require.NotEmpty(t, found)
	return found
}

func mongoStore(t *testing.T, variable string) (*mongodb.Store, *mongo.Database) {
	url := os.Getenv(variable)
	require.NotEmpty(t, url, "run this as: go run ./test/env -chromium -mongodb -mongodb-sharded -- go test ./cmd/test/design")
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url)))
	require.NoError(t, err)
	db := client.Database("design_" + rand.Text())
	t.Cleanup(func() {
		require.NoError(t, db.Drop(context.Background()))
		require.NoError(t, client.Disconnect(context.Background()))
	})
	st, err := mongodb.New(db, mongodb.Config{})
	require.NoError(t, err)
	return st, db
}

// keyed is an index, or a sharded collection.
type keyed struct {
	ID      string `bson:"_id"`
	Key     bson.D `bson:"key"`
	Partial bson.D `bson:"partialFilterExpression"`
	Unique  bool   `bson:"unique"`
	TTL     *int   `bson:"expireAfterSeconds"`
}

// String is as the document has it.
func (k keyed) String() string {
	var fields []string
	for _, one := range k.Key {
		fields = append(fields, fmt.Sprintf(map[string]string{"1": "%s", "-1": "-%s", "hashed": "%s hashed"}[fmt.Sprint(one.Value)], one.Key))
	}
	text := strings.Join(fields, ", ")
	for _, one := range k.Partial {
		text += " if it has " + one.Key
	}
	return text
}

func allOf(t *testing.T, cursor *mongo.Cursor, err error) (all []keyed) {
	require.NoError(t, err)
	require.NoError(t, cursor.All(t.Context(), &all))
	return all
}

func TestMongoDB_CollectionsAndIndexesAreThoseThatPrepareCreates(t *testing.T) {
	t.Parallel()
	st, db := mongoStore(t, "ONCEBOX_MONGODB_URL")
	require.NoError(t, st.Prepare(t.Context()))
	names, err := db.ListCollectionNames(t.Context(), bson.M{})
	require.NoError(t, err)
	said := described(t, indexesColumn)
	require.Len(t, said, len(names))
	for _, name := range names {
		cursor, err := db.Collection(name).Indexes().List(t.Context())
		var there []string
		for _, one := range allOf(t, cursor, err) {
			require.False(t, one.Unique || one.TTL != nil, "%s: %s", name, one)
			there = append(there, one.String())
		}
		require.Contains(t, said, name)
		require.ElementsMatch(t, there, append(said[name], "_id"), name)
	}
}

func TestMongoDB_ShardKeysAreThoseThatShardSets(t *testing.T) {
	t.Parallel()
	st, db := mongoStore(t, "ONCEBOX_MONGODB_SHARDED_URL")
	config := db.Client().Database("config")
	var shard keyed
	require.NoError(t, config.Collection("shards").FindOne(t.Context(), bson.M{}).Decode(&shard))
	require.NoError(t, st.Shard(t.Context(), mongodb.Placement{Ranges: map[string]string{"": shard.ID}}))
	said, there := described(t, shardKeyColumn), make(map[string][]string)
	for name := range said {
		there[name] = []string{}
	}
	cursor, err := config.Collection("collections").Find(t.Context(), bson.M{"_id": bson.Regex{Pattern: "^" + db.Name()}, "unsplittable": bson.M{"$ne": true}})
	for _, one := range allOf(t, cursor, err) {
		there[strings.TrimPrefix(one.ID, db.Name()+".")] = []string{one.String()}
	}
	require.Equal(t, there, said)
}

func TestMongoDB_FieldsAreNamedInTheStore(t *testing.T) {
	t.Parallel()
	names, err := filepath.Glob("../../../store/mongodb/*.go")
	require.NoError(t, err)
	var source []byte
	for _, name := range names {
		content, err := os.ReadFile(name)
		require.NoError(t, err)
		source = append(source, content...)
	}
	for name, fields := range described(t, fieldsColumn) {
		for field := range strings.SplitSeq(fields[0], ", ") {
			require.True(t, regexp.MustCompile(`"`+field+`[",]`).Match(source), "%s: %s", name, field)
		}
	}
}
