package main

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
)

// way handles all messages of a turn, counts them on its stopwatch, and checks its books.
type way func(ctx context.Context, t *turn) error

// row compares one way into oncebox with its baseline.
type row struct {
	name, title    string
	baseline, ours way
	// messages are those that a turn times on loopback.
	messages int
	// isOnlyFar leaves out the turns on loopback.
	isOnlyFar bool
}

// watchedMessages is how many messages a loop watches after its start, in case one of them kills the process.
const watchedMessages = 256

var rows = []row{
	{name: "redrive", title: "dead letters, beside live messages", messages: 20_000, baseline: liveDeliveries, ours: redrive},
	{name: "drain", title: "deferred messages, beside live messages", messages: 50_000, baseline: liveDeliveries, ours: drain},
	{name: "hooklist", title: "webhooks with 1,000 events", messages: 20_000, baseline: plainLists, ours: guardedLists},
	{name: "hook", title: "webhooks of 2 KB, with the relay", messages: 6000, baseline: plainHooks, ours: guardedHooks},
	{name: "loopstart", title: "a loop's first messages, beside later ones", messages: watchedMessages, baseline: joinedLoop(dedup.Enforce), ours: restartedLoop, isOnlyFar: true},
	{name: "loop", title: "a serial loop with Joined on database/sql", messages: 3000, baseline: plainLoop, ours: joinedLoop(dedup.Enforce)},
	{name: "observe", title: "the same in observe mode", messages: 3000, baseline: plainLoop, ours: joinedLoop(dedup.Observe)},
	{name: "payload", title: "500 KB of JSON in a lane", messages: 200, baseline: plainCarts, ours: typedCarts},
	{name: "protobuf", title: "protobuf in a lane", messages: 3000, baseline: plainProtobuf, ours: typedProtobuf},
	{name: "nats", title: "the README's handler on NATS", messages: 2000, baseline: plainNATS(1), ours: serviceOnNATS(0)},
	{name: "natslanes", title: "the same, 12 at once", messages: 6000, baseline: plainNATS(12), ours: serviceOnNATS(12)},
	{name: "router", title: "consumer.New on watermill-kafka", messages: 8000, baseline: plainKafkaRouter, ours: middlewareOnKafka},
	{name: "routed", title: "Service.Route on watermill-kafka", messages: 8000, baseline: plainKafkaRouter, ours: routedOnKafka},
	{name: "redis", title: "Handle on a stream of Redis", messages: 2000, baseline: plainRedisRouter, ours: serviceOnRedis},
	{name: "sqs", title: "Handle on a queue of SQS", messages: 1500, baseline: plainSQS, ours: serviceOnSQS},
	{name: "jobs", title: "jobs that are due at once", messages: 250, baseline: plainJobs, ours: scheduledJobs},
}

// contest is a row on loopback or across a network, with the rounds that it has played.
type contest struct {
	row
	isFar  bool
	rounds []round
}

type round struct{ baseline, ours result }

func allContests() (contests []*contest) {
	for _, isFar := range []bool{false, true} {
		for _, compared := range rows {
			if isFar || !compared.isOnlyFar {
				contests = append(contests, &contest{row: compared, isFar: isFar})
			}
		}
	}
	return contests
}

// key is the contest's name in flags and in the last line.
func (c *contest) key() string {
	if c.isFar && !c.isOnlyFar {
		return c.name + "far"
	}
	return c.name
}

// timedMessages is a tenth across a network, unless the row has few.
func (c *contest) timedMessages(scale float64) int {
	messages := c.messages
	if c.isFar {
		messages = max(messages/10, min(messages, watchedMessages))
	}
	return max(int(float64(messages)*scale), 1)
}

func namesOf(contests []*contest) (names []string) {
	for _, c := range contests {
		names = append(names, c.key())
	}
	return names
}
