package mongodb

import (
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"
	"go.mongodb.org/mongo-driver/v2/mongo/writeconcern"
)

// layoutVersion is that of the collections and their documents. A later release reads all earlier ones.
const layoutVersion = 1

const prefix = "oncebox_"

type collections struct {
	claims, attempts, runs, versions, locks  *mongo.Collection
	letters, deferred, parts, retriers       *mongo.Collection
	records, scopes                          *mongo.Collection
	outbox, delayed, parked, buckets, relays *mongo.Collection
	sagas, sagaLog, sagaRules                *mongo.Collection
	consumers, reports, processes            *mongo.Collection
	trail, meta, stale                       *mongo.Collection
	all                                      []collection
}

// collection is a part of the layout.
type collection struct {
	*mongo.Collection
	indexes []mongo.IndexModel
	// shardKey has the fields by which [Store.Shard] spreads it; see vetShardKeys.
	shardKey []string
}

func index(fields ...string) mongo.IndexModel { return mongo.IndexModel{Keys: by(fields...)} }

// indexOf is an index of only those documents that have a field.
func indexOf(having string, fields ...string) mongo.IndexModel {
	return mongo.IndexModel{Keys: by(fields...), Options: options.Index().SetPartialFilterExpression(m{having: exists})}
}

func collectionsOf(db *mongo.Database) (c collections) {
	sharded := func(key []string, name string, indexes ...mongo.IndexModel) *mongo.Collection {
		c.all = append(c.all, collection{db.Collection(prefix + name), indexes, key})
		return c.all[len(c.all)-1].Collection
	}
	plain := func(name string, indexes ...mongo.IndexModel) *mongo.Collection {
		return sharded(nil, name, indexes...)
	}

	c.claims = sharded([]string{"scope", "_id"}, "claims", index("consumer", "at"))
	c.attempts = plain("attempts")
	c.runs = plain("runs")
	c.versions = plain("versions")
	c.stale = plain("stale", staleIndex)
	c.locks = plain("locks")

	c.letters = plain("dead_letters", index("-last_at", "_id"), index("consumer", "-last_at", "_id"), indexOf("claim", "claim"))
	c.deferred = plain("deferred", index("lane", "n"), index("consumer", "at"), indexOf("due", "consumer", "topic", "due"),
		indexOf("claim", "claim"), indexOf("letter", "letter"))
	c.parts = plain("parts", index("owner", "n"))
	c.retriers = plain("retriers")

	c.records = sharded([]string{"_id"}, "records", indexOf("open", "open", "consumer", "created_at"), indexOf("completed_at", "consumer", "completed_at"),
		indexOf("answer_until", "answer_until"), indexOf("calls.provider", "calls.provider", "_id"))
	c.scopes = plain("scopes")

	// All messages of a scope are on one shard, which stamps those of a unit in their order.
	c.outbox = sharded([]string{"scope"}, "outbox", index("bucket", "stamp"))
	c.delayed = sharded([]string{"scope"}, "delayed", index("due", "_id"), index("topic", "message_id"), indexOf("key", "topic", "key"))
	c.parked = plain("parked", index("bucket", "place"), indexOf("dead", "dead", "_id"))
	c.buckets = plain("buckets")
	c.relays = plain("relays")

	c.sagas = plain("sagas", indexOf("due", "name", "due", "_id"), indexOf("parked", "name", "parked", "changed_at", "_id"), indexOf("ended_at", "name", "ended_at"))
	c.sagaLog = plain("saga_log", index("saga", "version"))
	c.sagaRules = plain("saga_rules")

	c.consumers = plain("consumers")
	c.reports = plain("reports", index("consumer", "at"))
	// Nothing is lost with a heartbeat, and it must not wait for replicas: while they lag, all would seem to stand still.
	c.processes = plain("processes").Clone(options.Collection().SetWriteConcern(writeconcern.W1()).SetReadConcern(readconcern.Local()))
	c.trail = plain("trail", index("at", "_id"), index("about", "at", "_id"), indexOf("claim", "claim"), indexOf("letter", "letter"))
	c.meta = plain("meta")
	return c
}

// layoutDoc is written last, when all else is there.
type layoutDoc struct {
	Version int `bson:"version"`
	// Origin identifies the outbox to sinks.
	Origin string `bson:"origin"`
	// Locking tells where the database has come from; see marks.go. Processes of v0.7.0 take it as the default of [Config].
	Locking Locking `bson:"locking"`
	// Namespace is that of all consumers and sagas. A database from v0.7.0 or earlier has none.
	Namespace string `bson:"namespace,omitempty"`
}

var layoutID = m{"_id": "layout"}
