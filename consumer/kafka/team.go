package kafka

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
)

const (
	// commitTimeout bounds the commit when partitions are revoked.
	commitTimeout = 5 * time.Second
	// leaveTimeout is how long the last commit and leaving the group may take after CloseTimeout.
	leaveTimeout = 4 * time.Second
	// faultPause is the pause after a fetch error, since some errors recur immediately.
	faultPause = time.Second
)

// team is one subscription: a worker for each partition that the group has assigned, which feed
// one channel.
type team struct {
	config  Config
	topic   string
	output  *subscription.Output
	log     *subscription.Log
	lanes   *subscription.Lanes[inLane] // nil without Concurrency
	owners  lastOwners
	pastEnd pastEnd
	atGap   func(context.Context) bool // see feedback.Subscription
	running sync.WaitGroup             // has an entry for each worker, and for each goroutine of run

	mu      sync.Mutex // guards workers
	workers map[int32]*worker
}

func newTeam(config Config, topic string, output *subscription.Output) *team {
	t := &team{
		config: config, topic: topic, output: output, workers: make(map[int32]*worker),
		log: subscription.NewLog(config.Logger, watermill.LogFields{"topic": topic, "group": config.Group}),
	}
	if config.Concurrency > 0 {
		t.lanes = t.newLanes()
	}
	return t
}

// leadersEvery is how often the client asks for the partitions' leaders. One that has lost its cluster answers each fetch with nothing,
// so the client would stay with it for 5 minutes.
const leadersEvery = 10 * time.Second

// run delivers records until stopping is done, waits for the running handlers while still a member, and leaves the
// group, which makes revoked commit their acks. end aborts the client.
func (t *team) run(ctx, stopping, patience context.Context, client *kgo.Client, end context.CancelFunc) {
	defer end()
	t.running.Go(func() { t.finishRebalance(stopping, client) })
	t.running.Go(func() { t.watchTopic(stopping, client) })
	t.running.Go(func() {
		for deadline.Sleep(stopping, leadersEvery) {
			client.ForceMetadataRefresh()
		}
	})
	for stopping.Err() == nil {
		fetched := client.PollFetches(stopping)
		fetched.EachPartition(func(from kgo.FetchTopicPartition) {
			if len(from.Records) > 0 {
				t.receive(stopping, t.workerOf(ctx, stopping, patience, client, from.Partition), from.FetchPartition)
			}
		})
		client.AllowRebalance()
		if faults := fetched.Errors(); len(faults) > 0 && stopping.Err() == nil {
			t.repair(ctx, client, fetched)
			deadline.Sleep(stopping, faultPause)
		}
	}
	t.running.Wait()
	// A broker that does not answer would hold the client for longer, and so would a rebalance.
	disarm := context.AfterFunc(patience, func() { time.AfterFunc(leaveTimeout, end) })
	defer disarm()
	client.CloseAllowingRebalance()
}

// receive passes the records of a fetch on to their worker, without the markers of transactions.
func (t *team) receive(ctx context.Context, w *worker, from kgo.FetchPartition) {
	last := from.Records[len(from.Records)-1]
	if first := min(from.Records[0].Offset, from.LogStartOffset); w.expects >= 0 && w.expects < first {
		t.tellGap(ctx, from.Partition, w.expects, first)
	}
	records := slices.DeleteFunc(from.Records, func(one *kgo.Record) bool { return one.Attrs.IsControl() })
	w.expects = last.Offset + 1
	w.marks.fetched(records, last)
	if len(records) > 0 {
		w.queue.put(records)
	}
}

var errDeleted = errors.New("they will never be handled")

// tellGap reports records that retention has deleted. The client goes on at the oldest that is left.
func (t *team) tellGap(ctx context.Context, partition int32, from, until int64) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if t.atGap == nil || !t.atGap(ctx) {
		t.log.Error("Kafka has deleted records that the group has not read", errDeleted,
			watermill.LogFields{"partition": partition, "from_offset": from, "at_most": until - from})
	}
}

// watchTopic reports a deleted topic, looking as often as the client renews its metadata. The client itself waits in
// silence if its last fetch was answered with FENCED_LEADER_EPOCH.
func (t *team) watchTopic(ctx context.Context, client *kgo.Client) {
	every, _ := client.OptValue(kgo.MetadataMaxAge).(time.Duration)
	for deadline.Sleep(ctx, max(every, faultPause)) {
		if _, err := askForTopic(ctx, client, t.topic); isMissing(err) {
			fault(t.log, "Topic is gone; waiting for it", err, nil)
		}
	}
}

// repair handles the fault that the client does not recover from by itself: a topic that was deleted and recreated.
// The new topic is read from the start. The fault recurs until the repair succeeds.
func (t *team) repair(ctx context.Context, client *kgo.Client, fetched kgo.Fetches) {
	for _, one := range fetched.Errors() {
		fault(t.log, "Can't fetch; trying again", one.Err, watermill.LogFields{"partition": one.Partition})
	}
	var unknown [16]byte // the id of the topic that was read
	fetched.EachTopic(func(topic kgo.FetchTopic) {
		if slices.ContainsFunc(topic.Partitions, func(one kgo.FetchPartition) bool { return errors.Is(one.Err, kerr.UnknownTopicID) }) {
			unknown = topic.TopicID
		}
	})
	if unknown == [16]byte{} {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	now, err := askForTopic(ctx, client, t.topic)
	if err != nil || now.TopicID == unknown { // it is missing, or a broker does not know it for a while
		return
	}
	if err := t.beginAnew(ctx, client, now); err != nil {
		fault(t.log, "Can't reset the offsets of a recreated topic; trying again", err, nil)
		return
	}
	client.PurgeTopicsFromConsuming(t.topic)
	client.AddConsumeTopics(t.topic)
}

// beginAnew resets the group to the oldest record in the partitions that this member read of the deleted topic.
// Brokers before Kafka 4.1 identify topics by name and apply a late commit for the old topic to the new one, which
// would skip records. Later brokers refuse both the late commits and this one. The client stops committing for a
// topic once it knows that the topic was replaced.
func (t *team) beginAnew(ctx context.Context, client *kgo.Client, now kmsg.MetadataResponseTopic) error {
	request, topic := kmsg.NewPtrOffsetCommitRequest(), kmsg.NewOffsetCommitRequestTopic()
	request.Group = t.config.Group
	request.MemberID, request.Generation = client.GroupMetadata()
	topic.Topic = t.topic
	committed := client.CommittedOffsets()[t.topic] // a revoked and reassigned partition has no worker yet
	t.mu.Lock()
	for _, partition := range now.Partitions { // it may have fewer
		if _, has := committed[partition.Partition]; has || t.workers[partition.Partition] != nil {
			one := kmsg.NewOffsetCommitRequestTopicPartition()
			one.Partition = partition.Partition
			topic.Partitions = append(topic.Partitions, one)
		}
	}
	t.mu.Unlock()
	request.Topics = append(request.Topics, topic)
	answer, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for _, one := range answer.Topics {
		for _, partition := range one.Partitions {
			if refused := kerr.ErrorForCode(partition.ErrorCode); !errors.Is(refused, kerr.UnknownTopicID) {
				err = cmp.Or(err, refused)
			}
		}
	}
	return err
}

// workerOf returns the worker of a partition, starting one if needed. Rebalances are blocked during the call, so
// this member owns the partition.
func (t *team) workerOf(ctx, stopping, patience context.Context, client *kgo.Client, partition int32) *worker {
	t.mu.Lock()
	defer t.mu.Unlock()
	one := t.workers[partition]
	if one == nil {
		working, cancel := context.WithCancel(ctx)
		dealing, stop := context.WithCancel(stopping)
		one = t.newWorker(client, partition)
		one.stop, one.cancel, one.expects = stop, cancel, -1
		if committed, ok := t.owners.committed.Load(partition); ok {
			one.expects, _ = committed.(int64)
		}
		t.workers[partition] = one
		t.running.Go(func() { t.work(working, dealing, patience, one) })
	}
	return one
}

// work delivers the records of a partition until stopping is done.
func (t *team) work(ctx, stopping, patience context.Context, w *worker) {
	defer close(w.done)
	defer w.lose()
	if w.line = w.queue.next(stopping, 1); w.line == nil {
		return
	}
	if t.owners.takeOver(stopping, w.marks, w.line[0]) {
		w.doubt.Store(t.inFlightAtMost())
	}
	if t.lanes != nil {
		t.feed(ctx, stopping, patience, w)
	} else {
		w.run(ctx, stopping, patience)
	}
}

// inFlightAtMost is how many unfinished records of a partition a member with these settings can have begun.
func (t *team) inFlightAtMost() int32 {
	most := t.config.Batch
	if t.lanes != nil {
		most = t.config.Buffer
	}
	return int32(min(most, math.MaxInt32))
}

// leaving stops the deliveries of the partitions' workers, and removes and returns the workers.
func (t *team) leaving(partitions map[string][]int32) map[int32]*worker {
	t.mu.Lock()
	defer t.mu.Unlock()
	gone := make(map[int32]*worker)
	for _, partition := range partitions[t.topic] {
		if one := t.workers[partition]; one != nil {
			one.stop()
			one.queue.close()
			gone[partition] = one
			delete(t.workers, partition)
		}
	}
	return gone
}

// assigned gets the offsets of new partitions. The first member of a new group takes them over from nobody.
func (t *team) assigned(ctx context.Context, client *kgo.Client, offsets *kmsg.OffsetFetchResponse) error {
	taken := t.owners.fetched(offsets)
	if _, generation := client.GroupMetadata(); len(taken) > 0 && generation > 1 {
		t.log.Info("Partitions are taken over", watermill.LogFields{"partitions": slices.Sorted(slices.Values(taken))})
	}
	return t.pastEnd.find(ctx, client, t.topic, offsets)
}

// revoked is called while the group waits. Messages in flight get RevokeTimeout to finish.
func (t *team) revoked(ctx context.Context, client *kgo.Client, partitions map[string][]int32) {
	patience, cancel := context.WithTimeout(ctx, t.config.RevokeTimeout)
	defer cancel()
	var left []int32
	for partition, one := range t.leaving(partitions) {
		select {
		case <-one.done:
			left = append(left, partition)
		case <-patience.Done():
			if one.lose() {
				t.log.Info("Handler outlives its partition; its message comes back elsewhere", watermill.LogFields{"partition": partition})
			}
		}
	}
	t.commit(ctx, client, left)
}

// lost is called when others may own the partitions already.
func (t *team) lost(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	for _, one := range t.leaving(partitions) {
		one.lose()
	}
	if gone := partitions[t.topic]; len(gone) > 0 {
		t.log.Warn("This process has lost its partitions, since it and the group's coordinator have not heard each other in time; their last records come back",
			watermill.LogFields{"partitions": slices.Sorted(slices.Values(gone))})
	}
}

// commit commits what is acked, and notes which partitions were left in order.
func (t *team) commit(ctx context.Context, client *kgo.Client, left []int32) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	if err := client.CommitMarkedOffsets(ctx); err != nil {
		if !isOutvoted(err) {
			t.log.Error("Can't commit offsets; records come back", err, nil)
		}
		return
	}
	leave(ctx, client, t.topic, left)
}
