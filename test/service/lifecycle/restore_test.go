package lifecycle_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store/postgres"
)

var asOperator = repair.Order{Who: "operator", Why: "a test"}

// backUp copies the database. restore puts that copy in its place without the claims, so whatever is replayed from before it runs again.
func (b *bed) backUp() (restore func()) {
	b.t.Helper()
	if b.OnMongoDB {
		return b.dump()
	}
	backup := b.db.Copy(b.t)
	return func() {
		var err error
		b.db, b.DSN = backup, backup.DSN
		b.store, err = postgres.New(b.db.Pool, postgres.Config{Schema: b.Schema})
		require.NoError(b.t, err)
		if !b.keepsClaims {
			b.exec(`DELETE FROM oncebox.inbox`)
		}
	}
}

// dump is backUp on MongoDB.
func (b *bed) dump() (restore func()) {
	ctx := b.t.Context()
	names, err := b.mongo.ListCollectionNames(ctx, bson.M{"name": bson.M{"$ne": "oncebox_claims"}})
	require.NoError(b.t, err)
	dumped := make(map[string][]bson.D)
	for _, name := range names {
		dumped[name] = find[bson.D](b, name, bson.M{})
	}
	return func() {
		require.NoError(b.t, b.mongo.Drop(ctx))
		b.openMongoDB()
		for name, documents := range dumped {
			for _, one := range documents {
				same := bson.D{one[0]} // its _id
				_, err := b.mongo.Collection(name).ReplaceOne(ctx, same, one, options.Replace().SetUpsert(true))
				require.NoError(b.t, err)
			}
		}
	}
}

func (b *bed) beginRestore() {
	b.t.Helper()
	begun, err := repair.BeginRestore{Order: asOperator}.Do(b.t.Context(), roles.Of(b.store))
	require.NoError(b.t, err)
	require.True(b.t, begun.Backup.Sure)
}

func (b *bed) leftOfRestore() string {
	b.t.Helper()
	ended, err := repair.EndRestore{}.Plan(b.t.Context(), roles.Of(b.store))
	require.NoError(b.t, err)
	return ended.Left.String()
}

// loseTwenty restores a backup at which billing had handled ten entries, and ten were unread. It had handled these and ten more since.
func (b *bed) loseTwenty(since ...role) {
	b.t.Helper()
	p := b.start(role{Name: billing})
	b.send(10)
	b.handlesFrom(billing, 1)
	b.until("the broker has the acks", func() bool { return b.hasAcked(billing) })
	p.stop()
	b.send(10)
	restore := b.backUp()
	p = b.start(append(since, role{Name: billing})...)
	b.send(10)
	b.handlesFrom(billing, 1)
	for _, one := range since {
		b.handlesFrom(one.Name, 21)
	}
	p.stop()
	restore()
}

func (b *bed) hasAcked(name string) bool {
	facts, err := servicestate.LoadStandings(b.t.Context(), roles.Of(b.store))
	require.NoError(b.t, err)
	return facts[name].HasCaughtUp()
}

func TestRestore_ServicesRewindThemselvesToTheBackup(t *testing.T) {
	onEach(t, "Kafka NATS UnorderedNATS", rewindsItself)
}

func TestRestore_OnMongoDB(t *testing.T) { rewindsItself(t, setup(t, onMongoDB)) }

func rewindsItself(t *testing.T, b *bed) {
	b.loseTwenty()
	b.beginRestore()
	require.Equal(t, `now wait for the replay of "billing", which must have started since, and not be paused`, b.leftOfRestore())
	first, second := b.launch(role{Name: billing}), b.launch(role{Name: billing})
	first.says("consumer has replayed")
	second.says("consumer has replayed")
	b.handlesFrom(billing, 1)
	require.Equal(t, 1, strings.Count(first.String()+second.String(), "consumer is rewound"))
	require.Equal(t, "the replay is over, so end it once clients have stopped retrying", b.leftOfRestore())
}

func TestRestore_ThatIsBegunLateGoesBackToWhereItWasNoticed(t *testing.T) {
	onEach(t, "Kafka NATS", func(_ *testing.T, b *bed) {
		b.loseTwenty()
		b.pause() // a message that is read again would prove the loss; see the next test
		b.start(role{Name: billing}).says("the database seems to have gone back").stop()
		b.resume()
		b.beginRestore()
		b.start(role{Name: billing}).says("consumer has replayed")
		b.handlesFrom(billing, 1)
	})
}

// The service has run on the backup, so the operator's restore goes back by time, with a margin that only the backup's claims make harmless.
func TestRestore_ThatIsBegunAfterTheLossWasProvenRepeatsNothing(t *testing.T) {
	onEach(t, "Kafka NATS", func(_ *testing.T, b *bed) {
		b.keepsClaims = true
		b.loseTwenty()
		b.start(role{Name: billing}).says("the database has lost writes").stop()
		b.beginRestore()
		b.start(role{Name: billing}).says("consumer has replayed")
		b.handlesFrom(billing, 1)
	})
}

func TestRestore_DecidesNoStartPointAgain(t *testing.T) {
	onEach(t, "Kafka NATS", func(t *testing.T, b *bed) {
		b.loseTwenty(role{Name: rebuilt, startNow: true})
		b.beginRestore()
		refused := b.launch(role{Name: billing}, role{Name: rebuilt, startNow: true})
		<-refused.ended
		require.ErrorContains(t, refused.err, "its backup lacks this consumer's start point")
		b.start(role{Name: billing}, role{Name: rebuilt, startAt: time.Unix(1, 0)})
		b.handlesFrom(rebuilt, 1)
	})
}

func TestRestore_ThatIsEndedTooEarlyStillRewinds(t *testing.T) {
	onEach(t, "NATS", func(t *testing.T, b *bed) {
		b.loseTwenty()
		b.beginRestore()
		ended, err := repair.EndRestore{Order: asOperator}.Do(t.Context(), roles.Of(b.store))
		require.NoError(t, err)
		require.Equal(t, []string{billing}, ended.Unrewound)
		b.start(role{Name: billing}).says("consumer is rewound")
		b.handlesFrom(billing, 1)
	})
}

func TestRestore_OfABackupFromDuringARestoreIsReplayedAgain(t *testing.T) {
	onEach(t, "NATS", func(t *testing.T, b *bed) {
		b.start(role{Name: billing}).stop()
		_, err := repair.BeginRestore{Order: asOperator}.Do(t.Context(), roles.Of(b.store))
		require.NoError(t, err)
		b.loseTwenty()
		b.start(role{Name: billing}).says("the database has lost writes")
		b.handlesFrom(billing, 1)
	})
}
