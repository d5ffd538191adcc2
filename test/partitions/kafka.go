//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Only the controllers get more time, for a slow machine. The brokers' timeouts, and default.replication.factor=1, are Kafka's own.
const kafkaSettings = `process.roles=broker,controller
node.id=%[1]d
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://%[2]s:9092,CONTROLLER://%[2]s:9093
advertised.listeners=PLAINTEXT://%[2]s:9092
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=PLAINTEXT
controller.quorum.voters=1@10.77.0.11:9093,2@10.77.0.12:9093,3@10.77.0.13:9093
log.dirs=%[3]s
auto.create.topics.enable=false
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
log.cleaner.dedupe.buffer.size=8000000
num.network.threads=2
num.io.threads=3
initial.broker.registration.timeout.ms=600000
controller.quorum.fetch.timeout.ms=5000
controller.quorum.election.timeout.ms=3000
controller.quorum.request.timeout.ms=4000
metadata.max.idle.interval.ms=0
`

type kafkaCluster struct {
	producer *kgo.Client
	admin    *kadm.Client
}

func (*kafkaCluster) address() string { return "10.77.0.11:9092,10.77.0.12:9092,10.77.0.13:9092" }

// client gives up on a silent broker early, so that the rig's own clients show how long Kafka itself was away.
func (k *kafkaCluster) client(more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(strings.Split(k.address(), ",")...), kgo.DialTimeout(time.Second),
		kgo.RequestTimeoutOverhead(2*time.Second), kgo.ProduceRequestTimeout(2*time.Second), kgo.MetadataMinAge(500*time.Millisecond), kgo.MetadataMaxAge(2*time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 250 * time.Millisecond }))...)
	must(err)
	return client
}

func (*kafkaCluster) start(node string) *process {
	java := []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
		"-XX:-UsePerfData", "-Xms256m", "-Xmx512m", "-Djava.io.tmpdir=" + work(), "-cp", need("RIG_KAFKA") + "/*"}
	if _, err := os.Stat(need("RIG_KAFKA") + ".jsa"); err == nil {
		java = append(java, "-XX:SharedArchiveFile="+need("RIG_KAFKA")+".jsa")
	}
	settings := work(node + ".properties")
	if _, err := os.Stat(settings); err != nil {
		must(os.WriteFile(settings, fmt.Appendf(nil, kafkaSettings, slices.Index(nodes, node)+1, addressOf[node], work(node)), 0o644))
		if node == nodes[0] {
			run(on(node, nil, append(slices.Clone(java), "kafka.tools.StorageTool", "format", "-t", "b25jZWJveC10ZXN0cy0wMA", "-c", settings)...))
			run(exec.Command("cp", "-r", work(node), work("formatted")))
		} else { // a copy saves a start of Java
			run(exec.Command("cp", "-r", work("formatted"), work(node)))
			run(exec.Command("sed", "-i", "-e", fmt.Sprint("s/^node.id=.*/node.id=", slices.Index(nodes, node)+1, "/"), "-e", "s/^directory.id=../directory.id="+node+"/", work(node, "meta.properties")))
		}
	}
	return start(node, on(node, nil, append(java, "kafka.Kafka", settings)...))
}

func (*kafkaCluster) gently() syscall.Signal { return syscall.SIGTERM }

func (k *kafkaCluster) setUp() {
	k.producer, k.admin = k.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1)), kadm.NewClient(k.client())
	until(8*time.Minute, k.whole)
	for topic, partitions := range map[string]int32{"orders": lanes, "invoices": lanes, "oncebox_numbers": 16} {
		settings := map[string]*string{"min.insync.replicas": new("2")}
		if topic == "oncebox_numbers" {
			settings["cleanup.policy"] = new("compact")
		}
		until(time.Minute, func() error {
			_, err := k.admin.CreateTopic(context.Background(), partitions, 3, settings, topic)
			if err != nil && strings.Contains(err.Error(), "TOPIC_ALREADY_EXISTS") {
				return nil
			}
			return err
		})
	}
}

func (k *kafkaCluster) whole() error {
	ctx, cancel := brief()
	defer cancel()
	about, err := k.admin.Metadata(kadm.WithAuthorizedOps(ctx)) // this passes the client's cache
	if err != nil || len(about.Brokers) < 3 {
		return errors.Join(err, fmt.Errorf("only %d brokers are there", len(about.Brokers)))
	}
	about.Topics.EachPartition(func(one kadm.PartitionDetail) {
		if len(one.ISR) < len(one.Replicas) || one.Leader < 0 {
			err = errors.New("replicas are missing")
		}
	})
	if err == nil {
		_, _ = k.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil) // as Kafka does every five minutes
	}
	return err
}

func (k *kafkaCluster) describe() (text string) {
	ctx, cancel := brief()
	defer cancel()
	all, _ := k.admin.ListTopics(ctx)
	for _, one := range all.Sorted() {
		text += fmt.Sprintf("%s: %d partitions, %d replicas; ", one.Topic, len(one.Partitions), one.Partitions.NumReplicas())
	}
	return text
}

func (k *kafkaCluster) nodeOf(role string) (node string, err error) {
	ctx, cancel := brief()
	defer cancel()
	id := int32(-1)
	switch role {
	case "group":
		found := k.admin.FindGroupCoordinators(ctx, "billing")["billing"]
		id, err = found.NodeID, found.Err
	case "controller":
		request := kmsg.NewPtrDescribeQuorumRequest()
		request.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}
		var answer *kmsg.DescribeQuorumResponse
		if answer, err = request.RequestWith(ctx, k.producer); err == nil && len(answer.Topics) > 0 {
			id = answer.Topics[0].Partitions[0].LeaderID
		}
	default:
		topic := map[string]string{"orders": "orders", "invoices": "invoices", "txn": "__transaction_state"}[role]
		var about kadm.Metadata
		if about, err = k.admin.Metadata(ctx, topic); err == nil {
			id = about.Topics[topic].Partitions[0].Leader
		}
	}
	if err != nil || id < 1 {
		return "", errors.Join(err, errors.New("no node has the role "+role))
	}
	return nodes[id-1], nil
}

func (k *kafkaCluster) send(ctx context.Context, o OrderPlaced, body []byte) error {
	return k.producer.ProduceSync(ctx, &kgo.Record{
		Topic: "orders", Key: fmt.Append(nil, o.Account), Partition: int32(o.Account % lanes), Value: body,
		Headers: []kgo.RecordHeader{{Key: "name", Value: []byte("OrderPlaced")}},
	}).FirstErr()
}

func (k *kafkaCluster) read(ctx context.Context, see func(body []byte, at time.Time)) {
	reader := k.client(kgo.ConsumeTopics("invoices"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(500*time.Millisecond))
	defer reader.Close()
	for ctx.Err() == nil {
		for record := range reader.PollFetches(ctx).RecordsAll() {
			see(record.Value, time.Now())
		}
		time.Sleep(100 * time.Millisecond)
	}
}
