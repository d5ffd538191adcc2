package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/oncebox/oncebox/doctor"
)

// The rules about MongoDB itself.
var (
	arbiter = doctor.Finding{
		Rule: "arbiter", Severity: doctor.Risky,
		Hurts: "While one member with data is down, nothing reaches a majority, so no message is handled", Remedy: "Replace the arbiter by a member with data",
	}
	notJournaled = doctor.Finding{
		Rule: "majority-not-journaled", Severity: doctor.Risky,
		Hurts:  "If a majority of members restarts at once, the effects of acked messages can be lost",
		Remedy: "Set writeConcernMajorityJournalDefault to true in the replica set's configuration",
	}
	apart = doctor.Finding{
		Rule: "tenant-apart", Severity: doctor.Risky,
		Hurts:  "A handler that writes there commits in two phases on two shards, which takes several times as long. Nothing is lost",
		Remedy: "Name the collection in the Placement of Store.Shard, and let the balancer run. If no handler writes there, ignore this",
	}
	unexamined = doctor.Finding{
		Rule: "servers-unexamined", Severity: doctor.Advice,
		Hurts: "A wrong shard key, placement or replica set goes unnoticed", Remedy: "Run the doctor as a user who has the role clusterMonitor too. Atlas' free and Flex clusters show this to no user",
	}
)

// refusals are the codes for a missing right, and for anything that Atlas' free and Flex clusters don't allow.
var refusals = []int{13, 8000}

func examineStore(ctx context.Context, d database) ([]doctor.Finding, error) {
	findings, err := examineServers(ctx, d.Database())
	if server, is := errors.AsType[mongo.ServerError](err); is && slices.ContainsFunc(refusals, server.HasErrorCode) {
		return append(findings, unexamined.At("", "the user may not read the servers' configuration")), nil
	}
	return findings, err
}

func examineServers(ctx context.Context, db *mongo.Database) (findings []doctor.Finding, err error) {
	var hello struct {
		Msg      string
		Arbiters []string
	}
	if err := db.RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}).Decode(&hello); err != nil {
		return nil, err
	}
	if hello.Msg == "isdbgrid" {
		return examinePlacement(ctx, db)
	}
	if len(hello.Arbiters) > 0 {
		findings = append(findings, arbiter.At("", "the replica set has an arbiter"))
	}
	var set struct {
		Config struct {
			Journaled *bool `bson:"writeConcernMajorityJournalDefault"`
		}
	}
	err = db.Client().Database("admin").RunCommand(ctx, bson.D{{Key: "replSetGetConfig", Value: 1}}).Decode(&set)
	if set.Config.Journaled != nil && !*set.Config.Journaled {
		findings = append(findings, notJournaled.At("", "writeConcernMajorityJournalDefault is false"))
	}
	return findings, err
}

// chunk is an entry of config.chunks. One without bounds has every tenant.
type chunk struct {
	Min, Max bson.D
	Shard    string
}

// has reports whether the chunk can hold a document of the tenant.
func (c chunk) has(tenant string) bool {
	if len(c.Min) == 0 {
		return true
	}
	first, low := c.Min[0].Value.(string)
	last, high := c.Max[0].Value.(string)
	endsWithin := len(c.Max) > 1 && c.Max[1].Value != bson.MinKey{}
	return (!low || first <= tenant) && (!high || tenant < last || tenant == last && endsWithin)
}

// examinePlacement compares where each collection has each tenant with where the claims have it.
func examinePlacement(ctx context.Context, db *mongo.Database) (findings []doctor.Finding, err error) {
	const claims = "oncebox_claims"
	all, err := chunksOf(ctx, db)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if strings.HasPrefix(name, "oncebox_") && name != "oncebox_outbox" && name != claims || strings.HasPrefix(name, "system.") {
			continue
		}
		both := slices.Concat(all[claims], all[name])
		tenants := []string{""}
		for _, one := range both {
			if len(one.Min) > 0 {
				first, _ := one.Min[0].Value.(string)
				tenants = append(tenants, first, first+"\x00")
			}
		}
		for _, tenant := range tenants {
			shards := make(map[string]bool)
			for _, one := range both {
				if one.has(tenant) {
					shards[one.Shard] = true
				}
			}
			if len(shards) > 1 { // tenants are not named: they may be personal data
				findings = append(findings, apart.At(name, "a tenant's documents and claims are on the shards %s", strings.Join(slices.Sorted(maps.Keys(shards)), " and ")))
				break
			}
		}
	}
	return findings, err
}

// chunksOf returns the chunks of each collection. One that is not sharded is a chunk on the database's primary shard.
func chunksOf(ctx context.Context, db *mongo.Database) (map[string][]chunk, error) {
	config := db.Client().Database("config")
	var home struct{ Primary string }
	if err := config.Collection("databases").FindOne(ctx, bson.M{"_id": db.Name()}).Decode(&home); err != nil {
		return nil, err
	}
	names, err := db.ListCollectionNames(ctx, bson.M{"type": "collection"})
	if err != nil {
		return nil, err
	}
	all := make(map[string][]chunk)
	for _, name := range names {
		var sharded struct {
			UUID bson.Binary
			Key  bson.D
		}
		err := config.Collection("collections").FindOne(ctx, bson.M{"_id": db.Name() + "." + name}).Decode(&sharded)
		if errors.Is(err, mongo.ErrNoDocuments) {
			all[name] = []chunk{{Shard: home.Primary}}
			continue
		}
		if err == nil {
			err = each(ctx, config.Collection("chunks"), bson.M{"uuid": sharded.UUID}, options.Find(), func(one chunk) { all[name] = append(all[name], one) })
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}
