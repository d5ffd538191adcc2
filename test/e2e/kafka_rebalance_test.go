//go:build !nokafka

package e2e_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/kafka"
	"github.com/oncebox/oncebox/internal/testing/await"
)

// leaving waits until the group has decided which partition is to move, and returns it: one that
// is nobody's until its owner lets go of it.
func (g *kafkaGroup) leaving(partitions int32) (partition int32) {
	g.t.Helper()
	g.eventually(func() string {
		groups, err := g.admin.DescribeGroups(g.t.Context(), g.name)
		require.NoError(g.t, err)
		state := groups[g.name]
		assigned := state.AssignedPartitions()
		for partition = range partitions {
			if state.State == "Stable" && len(state.Members) == 2 && !assigned.Lookup(g.topic, partition) {
				return ""
			}
		}
		return fmt.Sprintf("no partition moves: %s, %d members, %v", state.State, len(state.Members), assigned)
	})
	return partition
}

// held takes the first message of each partition.
func held(t *testing.T, messages <-chan *message.Message, partitions int32) map[int32]*message.Message {
	t.Helper()
	inWork := make(map[int32]*message.Message)
	for range partitions {
		msg := next(t, messages)
		inWork[partitionOf(t, msg)] = msg
	}
	require.Len(t, inWork, int(partitions))
	return inWork
}

func TestKafka_HandlerFinishesBeforeItsPartitionGoes(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 2)
	g.produce(slices.Concat(count(0, 1, 2), count(1, 1, 2))...)
	old := g.subscribe(g.member(nil))
	inWork := held(t, old, 2)
	heir := g.subscribe(g.member(nil))

	moving := g.leaving(2)
	select {
	case msg := <-heir:
		require.Fail(t, "the partition has moved already", "%v", msg)
	default:
	}
	require.NoError(t, inWork[moving].Context().Err())
	inWork[moving].Ack()
	msg := next(t, heir)
	require.Equal(t, moving, partitionOf(t, msg))
	require.Equal(t, "2", string(msg.Payload), "what was acked came again")
	require.EqualValues(t, 1, g.offset(moving))
}

func TestKafka_HandlerThatOutlivesRevokeTimeoutMeetsItsRedelivery(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 2)
	g.produce(slices.Concat(count(0, 1, 3), count(1, 1, 3))...)
	old := g.subscribe(g.member(func(c *kafka.Config) {
		c.RevokeTimeout, c.CommitEvery = 300*time.Millisecond, 100*time.Millisecond
	}))
	inWork := held(t, old, 2)
	heir := g.subscribe(g.member(nil))

	again := next(t, heir)
	moving := partitionOf(t, again)
	require.Error(t, inWork[moving].Context().Err())
	require.Equal(t, inWork[moving].UUID, again.UUID)
	require.NoError(t, inWork[1-moving].Context().Err())

	inWork[moving].Ack() // too late: the other partition's offset is committed, this one's not
	inWork[1-moving].Ack()
	next(t, old).Ack()
	g.reaches(1-moving, 2)
	require.Zero(t, g.offset(moving), "it is where the partition was taken over")
	again.Ack()
	require.Equal(t, "2", string(next(t, heir).Payload))
}

func TestKafka_NackLoopEndsWhenThePartitionGoes(t *testing.T) {
	t.Parallel()
	for fact, row := range map[string]struct {
		delay   time.Duration
		options []kgo.Opt
	}{
		"in quick succession":         {time.Millisecond, nil},
		"during a long delay":         {time.Hour, nil},
		"by the eager protocol":       {time.Millisecond, []kgo.Opt{kgo.Balancers(kgo.RangeBalancer())}},
		"by the protocol of Kafka 4":  {time.Millisecond, []kgo.Opt{kgo.Balancers(kgo.RangeBalancer()), kgo.ServerSideBalancer()}},
		"by Kafka 4, in a long delay": {time.Hour, []kgo.Opt{kgo.Balancers(kgo.RangeBalancer()), kgo.ServerSideBalancer()}},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			g := makeKafkaGroup(t, 2)
			g.produce(slices.Concat(count(0, 1, 1), count(1, 1, 1))...)
			change := func(c *kafka.Config) { c.NackDelay, c.Options = row.delay, row.options }
			old := g.subscribe(g.member(change))
			deliveries := make(chan int32, 1<<20)
			go func() {
				for msg := range old {
					deliveries <- partitionOf(t, msg)
					msg.Nack()
				}
			}()
			for seen := map[int32]bool{}; len(seen) < 2; {
				seen[<-deliveries] = true
			}
			heir := next(t, g.subscribe(g.member(change)))
			moved := partitionOf(t, heir)
			for len(deliveries) > 0 {
				<-deliveries
			}
			for i := 0; i < 20 && row.delay < time.Second; i++ { // the other partition's record goes on
				require.Equal(t, 1-moved, <-deliveries)
			}
			heir.Ack()
			g.reaches(moved, 1)
			for len(deliveries) > 0 {
				require.Equal(t, 1-moved, <-deliveries)
			}
		})
	}
}

func TestKafka_MemberThatIsThoughtDeadCommitsNothingMore(t *testing.T) {
	t.Parallel()
	g := makeKafkaGroup(t, 2)
	g.produce(slices.Concat(count(0, 1, 2), count(1, 1, 2))...)
	network := new(frozen)
	dead := g.member(func(c *kafka.Config) { c.Options, c.CommitEvery = network.options(), 100*time.Millisecond })
	inWork := held(t, g.subscribe(dead), 2)
	network.freeze()
	t.Cleanup(network.thaw)

	heir := held(t, g.subscribe(g.member(nil)), 2)
	for partition, msg := range heir {
		require.Equal(t, inWork[partition].UUID, msg.UUID)
	}
	inWork[0].Ack()
	network.thaw()
	await.Receive(t, patience, inWork[1].Context().Done(), "the handler goes on") // it has learned of its death
	inWork[1].Ack()
	require.NoError(t, dead.Close())
	require.Zero(t, g.offset(0), "it is where the partition was taken over")
	require.Zero(t, g.offset(1))
	heir[0].Ack()
	g.reaches(0, 1)
}
