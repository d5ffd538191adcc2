package mongodb_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/env/mongod"
)

const (
	patience = 2 * time.Minute
	glance   = 50 * time.Millisecond
)

// scratch is a folder that lasts as long as the tests.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "mongodb"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	status := m.Run()
	_ = os.RemoveAll(scratch)
	os.Exit(status)
}

var buildCommand = sync.OnceValue(func() error {
	return child.Build(context.Background(), "-o", scratch, "../../../cmd/mongodb/oncebox")
})

// operator runs the command with an environment.
type operator struct {
	t   *testing.T
	env []string
}

func operatorOf(t *testing.T, url string, env ...string) operator {
	require.NoError(t, buildCommand())
	return operator{t, append(env, "ONCEBOX_MONGODB_URL="+url, "ONCEBOX_OPERATOR=test")}
}

// run expects an exit status, and returns the output.
func (o operator) run(status int, args ...string) string {
	o.t.Helper()
	command := exec.CommandContext(o.t.Context(), filepath.Join(scratch, "oncebox"), args...)
	command.Env = o.env
	out, _ := command.CombinedOutput()
	require.Equal(o.t, status, command.ProcessState.ExitCode(), "oncebox %v:\n%s", args, out)
	return string(out)
}

// inDatabase puts the name of a database into an address.
func inDatabase(url, name string) string {
	hosts, settings, _ := strings.Cut(url, "?")
	return strings.TrimSuffix(hosts, "/") + "/" + name + "?" + settings
}

// freshIn returns the address of a new database on the servers that a variable names.
func freshIn(t *testing.T, variable string) string {
	require.NotEmpty(t, os.Getenv(variable), "%s is not set; run `make test/all`, which starts the servers", variable)
	url := inDatabase(os.Getenv(variable), "test_"+strings.ToLower(rand.Text()[:10]))
	db := connect(t, url, mongodb.Config{}).Database()
	t.Cleanup(func() { _ = db.Drop(context.Background()) })
	return url
}

func connect(t *testing.T, url string, config mongodb.Config) *mongodb.Store {
	st, err := mongodb.Connect(url, config)
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Database().Client().Disconnect(context.Background()) })
	return st
}

// locked starts a replica set that checks rights. It returns the address of the database "shop" for a user with one role there.
func locked(t *testing.T) (servers *mongod.Cluster, as func(role string) string) {
	servers, err := mongod.Start(t.Context(), mongod.Config{Dir: t.TempDir(), Sets: []int{1}, Locked: true})
	require.NoError(t, err)
	t.Cleanup(servers.Kill)
	password := rand.Text()
	add := func(db *mongo.Database, role string) string {
		user := bson.D{{Key: "createUser", Value: role}, {Key: "pwd", Value: password}, {Key: "roles", Value: bson.A{role}}}
		require.NoError(t, db.RunCommand(t.Context(), user).Err())
		return strings.Replace(inDatabase(servers.URL(), db.Name()), "://", "://"+role+":"+password+"@", 1)
	}
	root := connect(t, add(servers.Sets[0].Members[0].Client.Database("admin"), "root"), mongodb.Config{}).Database().Client()
	return servers, func(role string) string { return add(root.Database("shop"), role) }
}

// holding returns the store's collections in which any document has the text.
func holding(t *testing.T, db *mongo.Database, text string) (found []string) {
	names, err := db.ListCollectionNames(t.Context(), bson.M{"name": bson.M{"$regex": "^oncebox_"}})
	require.NoError(t, err)
	for _, name := range names {
		var all []bson.Raw
		cursor, err := db.Collection(name).Find(t.Context(), bson.M{})
		require.NoError(t, err)
		require.NoError(t, cursor.All(t.Context(), &all))
		for _, doc := range all {
			if strings.Contains(string(doc), text) {
				found = append(found, strings.TrimPrefix(name, "oncebox_"))
				break
			}
		}
	}
	return found
}
