package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readconcern"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/env/mongod"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// scene is a kind of fault. It has one act for each call of underLoad.
type scene struct {
	name, broker string
	batch, acts  int
	play         func(*stage)
}

var scenes = []scene{
	{"chunks", brokers.Kafka, 25, 6, moveChunks},
	{"primary", brokers.NATS, 25, 2, losePrimary},
	{"processes", brokers.NATS, 25, 5, killProcesses},
	{"minority", brokers.NATS, 25, 1, claimOnPrimaryAlone},
	{"commit", brokers.Kafka, 1, 2, loseCommits},
	{"takeover", brokers.Kafka, 25, 3, killRelays},
	{"outage", brokers.Kafka, 25, 1, loseShard},
	{"growth", brokers.Kafka, 25, 2, grow},
}

// shardsOf returns the shard of each chunk of a collection, in order.
func (s *stage) shardsOf(ctx context.Context, collection string) (shards []string, err error) {
	config := s.store.Database().Client().Database("config")
	var entry struct{ UUID bson.Binary }
	if err := config.Collection("collections").FindOne(ctx, bson.M{"_id": s.job.Database + "." + collection}).Decode(&entry); err != nil {
		return nil, err
	}
	var chunks []struct{ Shard string }
	cursor, err := config.Collection("chunks").Find(ctx, bson.M{"uuid": entry.UUID}, options.Find().SetSort(bson.M{"min": 1}))
	if err == nil {
		err = cursor.All(ctx, &chunks)
	}
	for _, one := range chunks {
		shards = append(shards, one.Shard)
	}
	return shards, err
}

// moveChunks takes the first tenants' claims, events and accounts to the second shard one by one, and back.
func moveChunks(s *stage) {
	moves := 0
	for _, to := range []string{s.cluster.Sets[1].Name, s.cluster.Sets[0].Name} {
		for _, one := range []struct {
			collection string
			find       bson.D
		}{
			{"oncebox_claims", bson.D{{Key: "scope", Value: "acme"}, {Key: "_id", Value: 0}}},
			{"oncebox_outbox", bson.D{{Key: "scope", Value: "acme"}}},
			{"accounts", bson.D{{Key: "tenant", Value: "acme"}, {Key: "_id", Value: 0}}},
		} {
			s.underLoad()
			s.until("the chunk has moved", func(ctx context.Context) (bool, error) {
				move := bson.D{{Key: "moveChunk", Value: s.job.Database + "." + one.collection}, {Key: "find", Value: one.find}, {Key: "to", Value: to}}
				return true, s.cluster.Routers[0].Run(ctx, move)
			})
			if got(s.shardsOf(s.ctx, one.collection))[0] == to {
				moves++
			}
		}
	}
	s.show(moves == 6, "%d chunks moved", moves)
}

// succeed waits until another member than the former is primary.
func (s *stage) succeed(set *mongod.Set, former *mongod.Member) {
	s.until("another member is primary", func(ctx context.Context) (bool, error) {
		now, err := set.Primary(ctx)
		return now != former, err
	})
}

func (s *stage) killPrimary(set *mongod.Set) {
	primary := got(set.Primary(s.ctx))
	primary.Kill()
	s.succeed(set, primary)
	must(primary.Start(s.ctx))
	s.show(true, "the primary of %s was killed and replaced", set.Name)
}

func losePrimary(s *stage) {
	set := s.cluster.Sets[0]
	s.underLoad()
	primary := got(set.Primary(s.ctx))
	s.until("the primary steps down", func(ctx context.Context) (bool, error) {
		return true, primary.Run(ctx, bson.D{{Key: "replSetStepDown", Value: 15}})
	})
	s.succeed(set, primary)
	s.show(true, "a primary stepped down")
	s.underLoad()
	s.killPrimary(set)
}

// dieAt replaces both workers by some that kill themselves at a failpoint, and waits for the first to do so.
func (s *stage) dieAt(point string) {
	s.underLoad()
	for i := range s.workers {
		s.start(i, point+":2")
	}
	s.publish(s.messages / s.acts / 4)
	dead := -1
	s.until("a worker reaches "+point, func(context.Context) (bool, error) {
		dead = slices.IndexFunc(s.workers[:], (*child.Process).Ended)
		return dead >= 0, nil
	})
	s.show(child.Killed(s.workers[dead].Wait()), "killed at %s", point)
	for i := range s.workers {
		s.start(i, "")
	}
}

// openTransactions returns the sessions of the transactions that are idle on a shard.
func (s *stage) openTransactions(ctx context.Context) (sessions []string, err error) {
	for _, set := range s.cluster.Sets {
		var open []struct{ Lsid struct{ ID bson.Binary } }
		primary, err := set.Primary(ctx)
		if err != nil {
			return nil, err
		}
		cursor, err := primary.Client.Database("admin").Aggregate(ctx, []bson.M{
			{"$currentOp": bson.M{"idleSessions": true, "allUsers": true}}, {"$match": bson.M{"type": "idleSession", "transaction.timeInactiveMicros": bson.M{"$gt": 0}}},
		})
		if err == nil {
			err = cursor.All(ctx, &open)
		}
		if err != nil {
			return nil, err
		}
		for _, one := range open {
			sessions = append(sessions, fmt.Sprintf("%x", one.Lsid.ID.Data))
		}
	}
	return sessions, nil
}

func killProcesses(s *stage) {
	s.acts += 2 // for what dieAt sends
	s.dieAt(failpoint.Written)
	left, began := got(s.openTransactions(s.ctx)), time.Now()
	s.until("the transactions of the dead are ended", func(ctx context.Context) (bool, error) {
		open, err := s.openTransactions(ctx)
		return !slices.ContainsFunc(open, func(one string) bool { return slices.Contains(left, one) }), err
	})
	// The server would end them after a minute.
	s.show(len(left) > 0 && time.Since(began) < 45*time.Second, "%d open transactions ended after %v", len(left), time.Since(began).Round(time.Second))
	s.dieAt(failpoint.Committed)
	s.dieAt(failpoint.RelayPublished)
	for _, router := range s.cluster.Routers {
		s.underLoad()
		router.Kill()
		must(router.Start(s.ctx))
	}
	s.show(true, "each mongos was killed")
}

func killRelays(s *stage) {
	s.acts++ // for what dieAt sends
	for _, point := range []string{failpoint.RelayPage, failpoint.RelayPublished, failpoint.RelaySaving} {
		s.dieAt(point)
	}
}

// failPoint sets a member's failpoint, and returns how often it has been entered so far.
func (s *stage) failPoint(on *mongod.Member, name string, mode any, data bson.M) int {
	var answer struct{ Count int }
	command := bson.D{{Key: "configureFailPoint", Value: name}, {Key: "mode", Value: mode}, {Key: "data", Value: data}}
	must(on.Client.Database("admin").RunCommand(s.ctx, command).Decode(&answer))
	return answer.Count
}

// claimOnPrimaryAlone lets a claim commit where no majority has it, asks for it again, and then has a failover undo it.
func claimOnPrimaryAlone(s *stage) {
	set := s.cluster.Sets[0]
	s.underLoad()
	claim := store.Claim{Consumer: store.Consumer{Name: "lonely", Retention: time.Hour}, Scope: "acme"}
	claim.ID = got(dedup.NewClaimID(claim.Consumer.Name, dedup.Key{Scope: claim.Scope, ID: "1"}))
	unit, _, err := s.store.Begin(s.ctx, claim)
	must(err)
	primary := got(set.Primary(s.ctx))
	others := slices.DeleteFunc(slices.Clone(set.Members), func(one *mongod.Member) bool { return one == primary })
	for _, one := range others {
		count := s.failPoint(one, "stopReplProducer", "alwaysOn", bson.M{})
		must(one.Run(s.ctx, bson.D{{Key: "waitForFailPoint", Value: "stopReplProducer"}, {Key: "timesEntered", Value: count + 1}, {Key: "maxTimeMS", Value: 60_000}}))
	}
	committed := make(chan error, 1)
	go func() { committed <- unit.Commit(s.ctx) }()
	local := primary.Client.Database(s.job.Database).Collection("oncebox_claims", options.Collection().SetReadConcern(readconcern.Local()))
	s.until("the primary has the claim", func(ctx context.Context) (bool, error) {
		count, err := local.CountDocuments(ctx, bson.M{"consumer": claim.Consumer.Name})
		return count == 1, err
	})
	asking, cancel := context.WithTimeout(s.ctx, 5*time.Second)
	defer cancel()
	again, held, err := s.store.Begin(asking, claim)
	s.show(again == nil && (errors.Is(err, store.ErrUnavailable) || err == nil && !held.Record.Status.Terminal()), "a claim on the primary alone was no duplicate")
	primary.Kill()
	for _, one := range others {
		s.failPoint(one, "stopReplProducer", "off", bson.M{})
	}
	s.succeed(set, primary)
	must(primary.Start(s.ctx))
	outcome := <-committed
	again, _, err = s.store.Begin(s.ctx, claim)
	must(err)
	s.show(outcome != nil && again != nil && !errors.Is(outcome, store.ErrAborted), "the failover undid it, and it was free again")
	must(again.Rollback(s.ctx))
}

// loseCommits has commits take effect and answer with a timeout, and then has them cut off.
func loseCommits(s *stage) {
	const times = 20
	for _, fault := range []bson.M{
		{"writeConcernError": bson.M{"code": 64, "errmsg": "waiting for replication timed out", "errInfo": bson.M{"wtimeout": true}}},
		{"closeConnection": true},
	} {
		s.underLoad()
		fault["failCommands"] = bson.A{"commitTransaction"}
		router := s.cluster.Routers[0]
		before := s.failPoint(router, "failCommand", bson.M{"times": times}, fault)
		must(router.Run(s.ctx, bson.D{{Key: "waitForFailPoint", Value: "failCommand"}, {Key: "timesEntered", Value: before + times/4}, {Key: "maxTimeMS", Value: patience.Milliseconds()}}))
		hit := s.failPoint(router, "failCommand", "off", bson.M{}) - before
		s.show(hit > 0, "%d commits %s", hit, map[bool]string{false: "timed out", true: "were cut off"}[fault["closeConnection"] != nil])
	}
}

// loseShard shows that tenants of the other shard can go on, given a subscription of their own.
func loseShard(s *stage) {
	s.underLoad()
	down := s.cluster.Sets[1].Members[0]
	down.Kill()
	const claims = 50
	for i := range claims {
		claim := store.Claim{Consumer: store.Consumer{Name: "apart", Retention: time.Hour}, Scope: "acme"}
		claim.ID = got(dedup.NewClaimID(claim.Consumer.Name, dedup.Key{Scope: claim.Scope, ID: fmt.Sprint(i)}))
		unit, _, err := s.store.Begin(s.ctx, claim)
		must(err)
		_, err = s.store.Database().Collection("accounts").UpdateOne(unit.Context(s.ctx), bson.M{"tenant": "acme", "_id": "apart"},
			bson.M{"$inc": bson.M{"apart": 1}}, options.UpdateOne().SetUpsert(true))
		must(errors.Join(err, unit.Commit(s.ctx)))
	}
	asking, cancel := context.WithTimeout(s.ctx, time.Second)
	defer cancel()
	err := s.store.Database().Collection("accounts").FindOne(asking, bson.M{"tenant": "north"}).Err()
	s.show(err != nil && !errors.Is(err, mongo.ErrNoDocuments), "while a shard was down, %d transactions of the other committed", claims)
	must(down.Start(s.ctx))
}

// grow adds a shard, gives it tenants as an operator would, and kills the primary of the configuration servers.
func grow(s *stage) {
	added := got(s.cluster.AddShard(s.ctx))
	s.underLoad()
	s.place(map[string]string{"": s.cluster.Sets[0].Name, "c": added.Name, "p": s.cluster.Sets[1].Name})
	s.administer(bson.D{{Key: "balancerStart", Value: 1}})
	s.underLoad()
	s.killPrimary(s.cluster.Settings)
	for _, collection := range []string{"oncebox_claims", "oncebox_outbox", "accounts"} {
		s.until("the balancer has moved "+collection, func(ctx context.Context) (bool, error) {
			shards, err := s.shardsOf(ctx, collection)
			return slices.Contains(shards, added.Name), err
		})
	}
	s.show(true, "the balancer moved claims, events and accounts to a new shard")
}
