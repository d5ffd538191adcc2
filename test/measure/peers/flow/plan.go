package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/twmb/franz-go/pkg/kgo"
)

// The headers of a message.
const (
	numberHeader = "number" // its place in the topic, and its idempotency key
	keyHeader    = "key"    // its ordering key
)

// keys is how many ordering keys a topic has: enough for 256 lanes, and so few that a key's messages often lie close
// together, where they could overtake each other.
const keys = 2400

// payloadSize is in bytes.
const payloadSize = 240

// payloadOf returns random digits: Kafka's limit on a fetch counts compressed bytes, so repeated ones would widen it.
func payloadOf(n int) []byte {
	random, payload := rand.NewPCG(uint64(n), 2), make([]byte, 0, payloadSize)
	for len(payload) < payloadSize {
		payload = fmt.Appendf(payload, "%016x", random.Uint64())
	}
	return payload
}

// plan is the messages of a topic, numbered from 0 in the order in which they are sent. They go to the partitions in
// turn, so that none ends before the others.
type plan struct {
	messages, partitions int
	// key returns a message's ordering key; one key has one partition.
	key func(n int) int
	// These say which messages may end without an effect: as dead letters, or still waiting.
	mayDie, mayWait func(n int) bool
}

func newPlan(messages, partitions int) plan {
	return plan{messages: messages, partitions: partitions, mayDie: none, mayWait: none, key: func(n int) int {
		return scatter(n, max(1, keys/partitions))*partitions + n%partitions
	}}
}

func none(int) bool { return false }

// scatter returns a number below the limit that looks random, and is the same in each run.
func scatter(n, limit int) int {
	return int(rand.NewPCG(uint64(n), 1).Uint64() % uint64(limit))
}

// behind returns a test for the messages that fail, and for those that come after one of them in their key.
func (p plan) behind(fails func(n int) bool) func(n int) bool {
	first := make(map[int]int)
	for n := p.messages - 1; n >= 0; n-- {
		if fails(n) {
			first[p.key(n)] = n
		}
	}
	return func(n int) bool {
		failing, found := first[p.key(n)]
		return found && n >= failing
	}
}

// awaited is how many messages must end as an effect or a dead letter.
func (p plan) awaited() (count int) {
	for n := range p.messages {
		if !p.mayWait(n) {
			count++
		}
	}
	return count
}

func (p plan) record(topic string, n int) *kgo.Record {
	key := []byte(strconv.Itoa(p.key(n)))
	return &kgo.Record{Topic: topic, Partition: int32(n % p.partitions), Key: key, Value: payloadOf(n), Headers: []kgo.RecordHeader{
		{Key: numberHeader, Value: []byte(strconv.Itoa(n))}, {Key: keyHeader, Value: key},
	}}
}

func keyOf(msg *message.Message) string { return msg.Metadata.Get(keyHeader) }
