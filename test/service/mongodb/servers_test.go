package mongodb_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/event"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
	"github.com/oncebox/oncebox/test/env/mongod"
)

// process is a store in the database "shop", on a client of its own.
type process struct {
	*mongodb.Store
	t *testing.T
	// looks counts its reads of heartbeats.
	looks, kills atomic.Int64
	warnedOfKill atomic.Bool
}

func newProcess(t *testing.T, url string) *process {
	p := &process{t: t}
	client, err := mongo.Connect(mongodb.Guard(options.Client().ApplyURI(url).SetMonitor(&event.CommandMonitor{
		Started: func(_ context.Context, sent *event.CommandStartedEvent) {
			if name, _ := sent.Command.Lookup("find").StringValueOK(); name == "oncebox_processes" {
				p.looks.Add(1)
			} else if sent.CommandName == "killSessions" {
				p.kills.Add(1)
			}
		},
	})))
	require.NoError(t, err)
	p.Store, err = mongodb.New(client.Database("shop"), mongodb.Config{Logger: slog.New(slog.NewTextHandler(p, nil))})
	require.NoError(t, err)
	t.Cleanup(p.die)
	return p
}

// Write takes its log.
func (p *process) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "killSessions is refused") {
		p.warnedOfKill.Store(true)
	}
	return len(line), nil
}

func (p *process) die() {
	ended, end := context.WithCancel(context.Background())
	end()
	_ = p.Database().Client().Disconnect(ended)
}

// take expects to get a claim before the server would end the transaction of its former holder.
func (p *process) take(key string) store.Unit {
	id, err := dedup.NewClaimID("other", dedup.Key{Scope: "acme", ID: key})
	require.NoError(p.t, err)
	unit, held, err := p.Begin(p.t.Context(), store.Claim{ID: id, Scope: "acme", Consumer: store.Consumer{Name: "other", Retention: time.Hour}, Wait: 35 * time.Second})
	require.NoError(p.t, err)
	require.Nil(p.t, held)
	p.t.Cleanup(func() { _ = unit.Rollback(context.Background()) })
	return unit
}

func (p *process) write(unit store.Unit, database string) error {
	_, err := p.Database().Client().Database(database).Collection("entries").InsertOne(unit.Context(p.t.Context()), bson.M{})
	return err
}

func (p *process) awaitLooks(more int64) {
	until := p.looks.Load() + more
	require.Eventually(p.t, func() bool { return p.looks.Load() >= until }, patience, glance)
}

func ownSet(t *testing.T, members int) (servers *mongod.Cluster, url string) {
	servers, err := mongod.Start(t.Context(), mongod.Config{Dir: t.TempDir(), Sets: []int{members}})
	require.NoError(t, err)
	t.Cleanup(servers.Kill)
	return servers, inDatabase(servers.URL(), "shop")
}

func TestHeartbeat_KillsNothingWhileASecondaryIsLockedForABackup(t *testing.T) {
	t.Parallel()
	servers, url := ownSet(t, 2)
	one, other := newProcess(t, url), newProcess(t, url)
	require.NoError(t, one.Prepare(t.Context()))
	primary, err := servers.Sets[0].Primary(t.Context())
	require.NoError(t, err)
	secondary := servers.Sets[0].Members[1]
	if secondary == primary {
		secondary = servers.Sets[0].Members[0]
	}
	first, second := one.take("1"), other.take("2")
	require.NoError(t, one.take("3").Commit(t.Context()), "a majority now has both heartbeats")
	require.NoError(t, secondary.Run(t.Context(), bson.D{{Key: "fsync", Value: 1}, {Key: "lock", Value: true}}))
	one.awaitLooks(8)
	require.NoError(t, secondary.Run(t.Context(), bson.D{{Key: "fsyncUnlock", Value: 1}}))
	require.Zero(t, one.kills.Load()+other.kills.Load())
	require.NoError(t, errors.Join(first.Commit(t.Context()), second.Commit(t.Context())))
}

func TestRights_NeitherLoseAWriteNorKeepTheClaimsOfTheDead(t *testing.T) {
	t.Parallel()
	_, as := locked(t)
	url := as("readWrite")
	dying, stranger := newProcess(t, url), newProcess(t, as("dbOwner"))
	require.NoError(t, dying.Prepare(t.Context()))
	require.NoError(t, newProcess(t, as("read")).Check(t.Context(), store.UseReader))

	unit := dying.take("refused")
	require.Error(t, dying.write(unit, "ledger"))
	err := unit.Commit(t.Context())
	require.ErrorIs(t, err, store.ErrNoRights)
	require.Equal(t, dedup.ClassInfrastructure, dying.Classify(err))

	dying.take("held")
	dying.die()
	stranger.take("any")
	require.Eventually(t, func() bool { return stranger.kills.Load() > 0 }, patience, glance)
	stranger.awaitLooks(1)
	newProcess(t, url).take("held")
}

// Each service is a real mongod that refuses what the documents in docs/mongodb.md say. They name no codes; 8000 is that of
// Atlas in public reports.
func TestManagedServices_WorkOrAreRefusedAtTheStart(t *testing.T) {
	t.Parallel()
	servers, url := ownSet(t, 1)
	url += "&appName=managed"
	refuse := func(t *testing.T, code int, namespace string, commands ...string) {
		data := bson.M{"failCommands": commands, "errorCode": code, "appName": "managed"}
		if namespace != "" {
			data["namespace"] = namespace
		}
		require.NoError(t, servers.Sets[0].Members[0].Run(t.Context(),
			bson.D{{Key: "configureFailPoint", Value: "failCommand"}, {Key: "mode", Value: "alwaysOn"}, {Key: "data", Value: data}}))
	}
	isRefused := func(t *testing.T, says string) {
		p := newProcess(t, url)
		for _, err := range []error{p.Check(t.Context(), store.UseService), p.Prepare(t.Context()), newShop(t, p.Store).Run(t.Context())} {
			require.ErrorContains(t, err, says)
			require.NotErrorIs(t, err, store.ErrUnavailable)
		}
	}
	const atlas, unsupported = 8000, 115
	withheld := []string{"killSessions", "killAllSessions", "killAllSessionsByPattern", "replSetGetConfig"}
	refuse(t, atlas, "", withheld...)
	require.NoError(t, newProcess(t, url).Prepare(t.Context()))

	t.Run("a copy on DocumentDB", func(t *testing.T) {
		refuse(t, unsupported, "", "getMore")
		isRefused(t, "no cursors in transactions")
	})
	t.Run("a copy on Cosmos DB", func(t *testing.T) {
		refuse(t, unsupported, "shop.oncebox_runs", "insert") // the second collection of the transaction
		isRefused(t, "no transactions across collections")
	})
	t.Run("a free cluster of Atlas", func(t *testing.T) {
		p, dying := newProcess(t, url), newProcess(t, url)
		unit := p.take("refused")
		refuse(t, atlas, "", append(withheld, "insert")...)
		err := p.write(unit, "ledger")
		require.Equal(t, dedup.ClassInfrastructure, p.Classify(err))
		require.ErrorIs(t, unit.(store.Blaming).Fault(t.Context(), err), store.ErrUnavailable)
		refuse(t, atlas, "", withheld...)
		require.NoError(t, unit.Rollback(t.Context()))
		dying.take("refused") // a process ends its own transactions without killSessions

		require.Contains(t, operatorOf(t, url).run(0, "doctor"), "servers-unexamined")
		dying.die()
		newShop(t, p.Store).trade()
		require.Eventually(t, p.warnedOfKill.Load, patience, glance)
	})
}
