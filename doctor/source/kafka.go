package source

import (
	"go/ast"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/internal/design/syntax"
)

const (
	watermillKafka = watermill + "-kafka"
	sarama         = "github.com/IBM/sarama"
	kgo            = "github.com/twmb/franz-go/pkg/kgo"
)

func kafkaChecks() []check {
	const remedy = "Use consumer/kafka, which starts at the oldest record and commits only acked records"
	return []check{
		{doctor.Finding{
			Rule: "kafka-newest-offset", Severity: doctor.Wrong,
			Means:  "A new consumer group begins with the newest record",
			Hurts:  "Records that were sent before its first start, or while its offsets were lost, are never handled",
			Remedy: remedy + "; with Sarama set Consumer.Offsets.Initial to OffsetOldest",
		}, newestOffset},
		{doctor.Finding{
			Rule: "kafka-auto-commit", Severity: doctor.Wrong,
			Means:  "franz-go commits records when they were polled, not when they were handled",
			Hurts:  "A crash loses the records that were in flight",
			Remedy: remedy + "; or give the client DisableAutoCommit or AutoCommitMarks",
		}, autoCommit},
		{doctor.Finding{
			Rule: "kafka-adapter", Severity: doctor.Risky,
			Means:  "The program consumes through watermill-kafka",
			Hurts:  "It keeps retrying a nacked record after the partition has moved to another member, and drops acks during a rebalance, so records are handled concurrently and repeatedly",
			Remedy: remedy + ". To switch a running system, see docs/brokers/kafka.md, Switching from watermill-kafka",
		}, func(in folder, find finder) {
			in.each(func(f file, node ast.Node) {
				if f.Called(node, watermillKafka) == "NewSubscriber" {
					find(node, "NewSubscriber of watermill-kafka")
				}
			})
		}},
		{doctor.Finding{
			Rule: "partition-key-lost", Severity: doctor.Risky,
			Means:  "A marshaler of watermill-kafka chooses the partition, but messages go through the outbox without an ordering key",
			Hurts:  "The outbox does not know that key, so the events of one entity are published in any order",
			Remedy: "Publish through outbox.NewPublisherWith, with a Config.Key that returns the same key as the marshaler; or set the metadata outbox.MetadataKey",
		}, partitionKeyLost},
	}
}

// newestOffset relies on the defaults: Sarama begins with the newest record, franz-go with the oldest.
func newestOffset(in folder, find finder) {
	oldest := in.some(func(f file, node ast.Node) bool { return f.Named(node, sarama) == "OffsetOldest" })
	in.each(func(f file, node ast.Node) {
		group := f.Called(node, watermillKafka) == "NewSubscriber" || strings.HasPrefix(f.Called(node, sarama), "NewConsumerGroup")
		if group && !oldest {
			find(node, "OffsetOldest is not set, and the newest is the default")
		}
		if set, is := node.(*ast.AssignStmt); is && len(set.Lhs) == 1 && len(set.Rhs) == 1 {
			if field, is := set.Lhs[0].(*ast.SelectorExpr); is && field.Sel.Name == "Initial" && f.Named(set.Rhs[0], sarama) == "OffsetNewest" {
				find(node, "OffsetNewest")
			}
		}
		if f.Called(node, kgo) == "ConsumeResetOffset" && syntax.Some(node, func(below ast.Node) bool { return syntax.Method(below) == "AtEnd" }) {
			find(node, "ConsumeResetOffset at the end")
		}
	})
}

func autoCommit(in folder, find finder) {
	careful := in.some(func(f file, node ast.Node) bool {
		option := f.Named(node, kgo)
		return option == "DisableAutoCommit" || option == "AutoCommitMarks"
	})
	in.each(func(f file, node ast.Node) {
		if !careful && f.Called(node, kgo) == "ConsumerGroup" {
			find(node, "ConsumerGroup without DisableAutoCommit or AutoCommitMarks")
		}
	})
}

// partitionKeyLost skips folders that give messages an ordering key in any way.
func partitionKeyLost(in folder, find finder) {
	const outbox = oncebox + "/outbox"
	stores := in.some(func(f file, node ast.Node) bool { return strings.HasPrefix(f.Called(node, outbox), "NewPublisher") })
	keyed := in.some(func(f file, node ast.Node) bool {
		config, is := node.(*ast.CompositeLit)
		return f.Named(node, outbox) == "MetadataKey" || is && f.Named(config.Type, outbox) == "Config" && slices.ContainsFunc(config.Elts, isField("Key"))
	})
	in.each(func(f file, node ast.Node) {
		if stores && !keyed && f.Called(node, watermillKafka) == "NewWithPartitioningMarshaler" {
			find(node, "NewWithPartitioningMarshaler, and an outbox publisher without Config.Key")
		}
	})
}
