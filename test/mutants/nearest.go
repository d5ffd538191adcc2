package main

import (
	"slices"
	"strings"
)

// suite is those tests of a package whose names begin with one of some regular expressions, which white space separates.
type suite struct{ dir, tests string }

var (
	ofConsumers = []suite{
		{"internal/engine", "Test"}, {"consumer", "Test"}, {"consumer/httpguard", "Test"}, {"test/service/guards", "Test"},
	}
	ofServices = []suite{
		{"test/http/endpoints", "Test"}, {"test/service/handlers", "Test"}, {"test/service", "Test"}, {"test/service/lifecycle", "Test"},
	}
	onEachBroker = suite{"test/e2e", "TestOnce_ TestLanes_ TestChangeOver_ TestSubscribe_ TestStamp_ TestDeaths_"}
	onEachSink   = suite{"test/e2e", "TestOutbox_ TestRelay_ TestSinks_"}
)

// subjects are the packages that get mutants, each with the tests that follow its own. Cheaper suites come first.
var subjects = map[string][]suite{
	".":                        append([]suite{{"test/service/guards", "Test"}}, ofServices...),
	"internal/wiring":          {{".", "TestRouted_"}, {"consumer", "Test"}, {"test/service", "TestAdapters_"}},
	"internal/engine":          slices.Concat(ofConsumers, ofServices),
	"internal/engine/feedback": slices.Concat(ofConsumers, ofServices),
	"internal/engine/retrier":  slices.Concat(ofConsumers, ofServices),
	"dedup":                    append([]suite{{"dedup/provider", "Test"}}, ofConsumers...),
	"dedup/provider":           append([]suite{{"saga", "Test"}}, ofConsumers...),
	"saga":                     {{"test/service", "Test"}},
	"internal/contract":        {{".", "TestRun_Refuses TestAccept_ TestRestore_"}, {"test/service", "TestContract_ TestEvents_ TestDeliver_ TestRun_"}},
	"internal/servicestate":    {{".", "TestRestore_"}, {"test/service", "TestFailover_ TestRestore_"}},
	"internal/roles":           {{"test/service", "TestFailover_"}},

	"outbox":                {{"consumer/sqlqueue", "Test"}, {"store/dynamodb", "TestRunAround_ TestRelay_"}, onEachSink, {"test/e2e", "TestJetStream_ TestKafkaExactlyOnce_"}},
	"outbox/sink/amqp":      {{"test/e2e", "TestAMQPSink_"}, onEachSink},
	"outbox/sink/jetstream": {{"test/e2e", "TestJetStream_"}, onEachSink},
	"outbox/sink/kafka":     {{"test/e2e", "TestKafkaSink TestKafkaExactlyOnce_ TestKafkaRights_"}, onEachSink},
	"outbox/sink/watermill": {{"test/e2e", "TestWatermillSink_"}, onEachSink},

	"consumer/internal/subscription": {{"consumer", "Test"}, {"consumer/loop", "Test"}, {"consumer/sqlqueue", "Test"}, onEachBroker},
	"consumer/amqp":                  {{"test/e2e", "TestAMQP_ TestAMQPLanes_"}, onEachBroker},
	"consumer/kafka":                 {{"test/e2e", "TestKafka_ TestKafkaLanes_ TestKafkaRights_"}, onEachBroker},
	"consumer/nats":                  {{"test/e2e", "TestNATS_"}, onEachBroker},
	"consumer/redis":                 {{"test/e2e", "TestRedis_"}, onEachBroker},
	"consumer/sqlqueue":              {{"test/e2e", "TestSQL"}, onEachBroker},
	"consumer/sqs":                   {{"test/e2e/sqs", "Test"}},
	"consumer/loop":                  {{"test/service/guards", "Test"}},
}

// nearest returns the suites for a mutant in a package.
func nearest(dir string) []suite {
	return append([]suite{{dir, "Test Fuzz Example"}}, subjects[dir]...)
}

func (s suite) pattern() string { return "^(" + strings.Join(strings.Fields(s.tests), "|") + ")" }
