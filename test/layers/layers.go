package main

import (
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/test/env/programs"
)

// layer is a group of packages that need the same servers. In a list of paths, which white space separates, "folder/..."
// stands for the folder and all below it.
type layer struct {
	name string
	// packages are at home here, unless another layer has a longer pattern for them.
	packages string
	// guests are tests of another layer's package, by the beginnings of their names.
	guests map[string]string
	// subjects are the packages whose change runs the whole layer in full.
	subjects string
	// servers are flags of test/env, and programs what must be on the machine.
	servers  string
	programs []programs.Program
}

var (
	forBrokers = []programs.Program{programs.Java, programs.RabbitMQ, programs.Redis}
	forAll     = append([]programs.Program{programs.MongoDB, programs.PgBouncer, programs.Prometheus, programs.Promtool, programs.Chromium}, forBrokers...)
)

const (
	allBrokers = "postgres nats kafka rabbitmq redis"
	allServers = allBrokers + " mongodb mongodb-sharded dynamodb sqs"
	// ofEveryStore are the port, its contract, and what backends share.
	ofEveryStore = "store store/storetest store/internal/rules store/internal/clock"
)

var (
	core = &layer{
		name: "core", servers: "postgres nats",
		packages: `. broker/... dedup/... migrations internal/... store store/internal/... store/memory store/storetest store/postgres/internal/...
			consumer consumer/internal/... consumer/loop/... consumer/nats outbox outbox/sink/jetstream saga health`,
	}
	repo = &layer{ // it runs for every change
		name: "repo", packages: "test/repo test/layers", programs: []programs.Program{programs.Git},
		guests: map[string]string{"test/compat/programs": "TestPrograms_Compile TestPorts_AreInTheChangelog"},
	}
	tools = &layer{ // the tests of what tests and benchmarks are made with
		name: "tools", servers: allServers, programs: forAll,
		packages: `internal/testing/... test/env/... test/kit/... test/compat/tiers test/compat/upgrade/... test/measure/... test/mutants test/partitions`,
		guests:   map[string]string{"test/layers": "TestPortable_"},
	}
)

// layers begin with the core.
var layers = []*layer{
	core,
	{
		name: "postgres", servers: "postgres nats", programs: []programs.Program{programs.PgBouncer, programs.Git},
		packages: `store/postgres shards test/random/differential test/random/rig/... test/random/histories/...
			test/random/world/... test/random/streams test/libraries/avro test/libraries/logins test/libraries/ratelimit
			test/service/handlers test/libraries/databases/... test/libraries/appending test/faults/failover test/measure/growth`,
		guests:   map[string]string{"test/compat/layouts": `\w+_OnPostgres`},
		subjects: "store/postgres/... migrations " + ofEveryStore,
	},
	{
		name: "features", servers: "postgres",
		packages: `consumer/consumertest consumer/sealed consumer/webhook consumer/httpguard jobs console metrics internal/triage internal/seal
			test/http/routers test/http/endpoints`,
	},
	{
		name: "brokers", servers: allBrokers + " sqs", programs: forBrokers,
		packages: `consumer/kafka consumer/amqp consumer/sqlqueue consumer/redis outbox/sink/...
			test/e2e test/e2e/redrive test/service test/service/pb test/service/guards test/service/lifecycle
			test/faults/crash test/faults/surroundings/... test/random/order/... test/random/incarnations test/operations/logs
			test/libraries/databases/existing/...`,
		subjects: `broker/... consumer/kafka consumer/nats consumer/amqp consumer/sqlqueue consumer/redis consumer/internal/subscription
			consumer/sqs outbox/sink/...`,
	},
	{
		name: "sqs", servers: "postgres sqs", programs: []programs.Program{programs.Java},
		packages: "consumer/sqs test/e2e/sqs",
		guests:   map[string]string{"test/random/histories": `\w+_OnSQS`},
		subjects: "consumer/sqs consumer/internal/subscription internal/ondemand",
	},
	{
		name: "lambda", servers: "postgres redis dynamodb mongodb sqs", programs: []programs.Program{programs.Java, programs.Redis, programs.MongoDB},
		packages: "test/service/lambda examples/lambda/...",
		subjects: "consumer/sqs internal/ondemand internal/metered",
	},
	{
		name: "mongodb", servers: "mongodb mongodb-sharded nats kafka", programs: []programs.Program{programs.MongoDB, programs.Java},
		packages: "store/mongodb cmd/mongodb/... test/random/differential/mongodb test/faults/cluster test/service/mongodb",
		guests:   map[string]string{"test/faults/crash": `\w+_OnMongoDB`, "test/compat/layouts": `\w+_OnMongoDB`, "test/http/endpoints": `\w+_OnMongoDB`, "test/service/lifecycle": `\w+_OnMongoDB`},
		subjects: "store/mongodb cmd/mongodb/... " + ofEveryStore,
	},
	{
		name: "items", servers: "redis dynamodb nats", programs: []programs.Program{programs.Redis, programs.Valkey},
		packages: `store/redis store/dynamodb cmd/redis/... cmd/dynamodb/... examples/dynamodb
			test/service/items test/compat/layouts test/random/differential/items test/random/races/...`,
		guests:   map[string]string{"test/faults/crash": `\w+_OnRedis \w+_OnDynamoDB`},
		subjects: "store/redis store/dynamodb store/internal/items cmd/redis/... cmd/dynamodb/... " + ofEveryStore,
	},
	{
		name: "command", servers: allBrokers, programs: forBrokers,
		packages: "cmd/oncebox cmd/internal/... doctor/... internal/repair/... test/operations/hygiene test/operations/repairs",
		subjects: "cmd/internal/... doctor/... internal/repair/...",
	},
	{
		name: "design", servers: "postgres mongodb mongodb-sharded redis dynamodb", // the document is compared with each store
		programs: []programs.Program{programs.Chromium, programs.Promtool, programs.MongoDB, programs.Redis},
		packages: "cmd/internal/design/... cmd/internal/document cmd/test/design internal/design/drawing internal/design/syntax",
		subjects: "cmd/internal/design/... cmd/internal/document internal/design/drawing internal/design/syntax",
	},
	{ // what the manual shows
		name: "manual", servers: "postgres", programs: []programs.Program{programs.Prometheus, programs.Promtool, programs.Chromium, programs.Java},
		packages: "test/operations/session test/operations/monitoring test/operations/console test/operations/quickstart test/http/clients test/measure/limits",
		guests:   map[string]string{"cmd/oncebox": "TestDocs_ TestOperations_ TestSizing_ TestKubernetes_ TestDesign_(IsPutInto|Examples)", "examples": "TestFirst_"},
	},
	{
		name: "examples", servers: allServers, programs: append([]programs.Program{programs.MongoDB, programs.Git}, forBrokers...),
		packages: "examples/... test/compat/programs",
	},
	{name: "release", programs: []programs.Program{programs.Git}, packages: "test/compat/release"},
	repo,
	tools,
}

// borrowed are the tests of other layers that `make test` runs too, by the beginnings of their names.
var borrowed = map[string]string{
	"store/postgres":           "TestStore_KeepsTheContract$",
	"test/service":             "TestService_(TakesEffect|Runs|Defers) TestRun_(ReportsAll|Publishes|AShutdown) TestHandle_(Several|What) TestHandleLeased_ TestTags_",
	"test/e2e":                 `TestOnce_(Producer|Replayed|Failing|MessageWithout|Redelivered|Connection|Fifty|Duplicator|Shutdown) TestOutbox_ TestLeased_ TestLanes_EachKey`,
	"test/faults/crash":        "TestCrash_(EachOrder|WhatIsLeft|Failures) TestPay_KilledAnywhere",
	"test/random/differential": "TestDifferential_NoOptionChangesTheBooksWithoutAPooler",
	"test/random/world":        "TestWorld_",
}

// ofTheService are the packages that only a running service shows.
const ofTheService = ". broker/... internal/msgtype/... internal/contract/..."

// ofTheLifecycle are the parts of pauses, start points and rebuilds.
const ofTheLifecycle = "internal/servicestate internal/rebuild internal/contract/deployment internal/engine/feedback internal/engine/lineage.go"

// ofRestores are the parts of a restore.
const ofRestores = "internal/restore/... internal/servicestate"

// ofStreams are the parts of Postgres as the broker.
const ofStreams = "broker/sqlqueue consumer/sqlqueue internal/pgshared/streams"

// writtenFor are the tests that stand elsewhere than the packages or files that they are about. A change to those runs
// them in full.
var writtenFor = map[string]map[string]string{
	ofTheService:                    {"test/service": "Test", "test/service/guards": "Test", "test/random/histories": "Test", "test/random/histories/upgrades": "Test", "cmd/internal/design/files": "TestMake_"},
	"internal/engine/...":           {"test/service/guards": "Test", "consumer": "Test", "consumer/httpguard": "Test"},
	ofTheLifecycle:                  {"test/service/lifecycle": "Test", "test/random/world": "Test"},
	"consumer/deliver.go":           {"test/libraries/databases/existing": "Test", "test/service/guards": "Test"},
	"consumer/loop/...":             {"test/libraries/databases/existing": "Test", "test/service/guards": "Test", "test/random/world": "TestWorld_"},
	"consumer/consumertest":         {"test/service": "TestBilling_ TestPayments_", "cmd/internal/design/files": "TestMake_"},
	"consumer/httpguard":            {"test/http/endpoints": "Test"},
	"dedup/provider":                {"test/faults/crash": "TestPay_[^O]", "test/random/world": "TestWorld_", "test/random/histories/upgrades": "Test"},
	ofStreams:                       {"test/random/streams": "Test", "test/measure/growth": "TestPoll_"},
	"outbox":                        {"test/random/order": "Test", "test/random/streams": "Test", "test/e2e": "TestOutbox_ TestRelay_ TestJetStream_ TestSinks_ TestKafkaSinks_ TestKafkaExactlyOnce_"},
	"saga":                          {"test/faults/crash": "TestSaga_[^O]", "test/random/world": "TestWorld_", "test/random/histories/upgrades": "Test"},
	"internal/sagas/...":            {"test/random/world": "Test", "test/service": "TestCommand_ TestCompensation_"},
	ofRestores:                      {"test/random/world": "Test", "test/faults/surroundings": "TestSurroundings_ARestore", "test/service": "TestRestore_ TestFailover_", "test/random/incarnations": "Test"},
	"console":                       {"test/operations/console": "Test", "cmd/oncebox": "TestConsole_"},
	"metrics":                       {"test/operations/monitoring": "Test"},
	"internal/triage":               {"test/operations/monitoring": "Test", "test/operations/session": "Test", "cmd/oncebox": "Test"},
	"internal/repair/...":           {"cmd/oncebox": "Test", "console": "Test", "test/operations/console": "Test", "test/random/world": "TestWorld_"},
	"cmd/internal/...":              {"cmd/oncebox": "Test"},
	"tools/release.sh tools/pin.sh": {"test/compat/release": "Test"},
	"docs/...":                      {"test/operations/monitoring": "TestRunbook_", "cmd/internal/design/chapters": "TestWrite_BriefLinks"},
}

// shortForms are the tests that a package runs when it only imports what has changed. Other packages run all their tests
// then. Either way they get -short, which makes some tables smaller.
var shortForms = map[string]string{
	"store/postgres": "TestStore_KeepsTheContract$ TestClaim_ TestQueue_ TestHandler_ TestTx_ TestBatch_",
	"store/mongodb":  "TestHandler_ TestConflicts_ TestOutbox_",
	"store/dynamodb": "TestBegin_ TestCommit_ TestExtend_ TestStore_Opens",
	"store/redis":    "TestStore_KeepsTheContract",
	"cmd/oncebox":    "TestDocs_ TestRules_ TestDeferred_ TestRelay_ TestDead",
	"shards":         "TestRun_OneDatabase TestRun_TheList",
	"console":        "TestRedrive_Acts TestResolve_ TestDeferred_ TestOthers_",
	"jobs":           "TestJob_(AFailedRun|AKilledRun|AShutdown|EachTime|MissedTimes)",
	"doctor":         "TestDoctor_(StoreThat|FindsWhatServices|FindsAConsumer)",

	"test/e2e": `TestOnce_(Producer|Failing|Redelivered|Connection|Fifty|Shutdown|Database) TestOutbox_ TestLeased_ TestLanes_(EachKey|FailingKey)
		TestRedrive_ TestKafka_PoisonInABatch TestNATS_OnePoison TestAMQP_WhatWaitsShares`,
	"test/faults/crash":              "TestCrash_(EachOrder|Failures|OnDynamoDB) TestPay_(AZombie|OnDynamoDB|OnRedis) TestSaga_TwoProcesses",
	"test/service":                   "TestService_(TakesEffect|Runs|Defers) TestRun_(Publishes|AShutdown|Fails|Migrates) TestHandle",
	"test/random/differential":       "TestDifferential_NoOptionChangesTheBooks$",
	"test/random/histories":          "TestHistories_",
	"test/random/histories/upgrades": "TestUpgrades_Keep",
	"test/service/guards":            "TestTable_",
	"test/service/lifecycle":         "TestPause_Retries TestStart_Two TestRebuild_InPlace",
	"test/service/lambda":            "TestLambda_(Answers|Holds|Instances|TheScheduled|Starts)",
	"examples/lambda":                "TestFunction_IsOneFile",
	"test/faults/failover":           "TestRelay_",
	"test/service/mongodb":           "TestConsumertest_",
	"test/service/items":             "TestService_On",
	"test/random/races":              "TestCrowd_",
	"test/operations/monitoring":     "TestAlerts_CommandsThat",
	"test/operations/console":        "TestPages_OfAHeldKey",
	"test/operations/logs":           "TestLogs_Nothing",
	"test/libraries/databases":       "Test[^P]",
	"cmd/test/design":                "TestItems_",
	"cmd/internal/design/files":      "Test[^M]",
	"examples":                       "TestFirst_Bills TestWebhook_",
	"examples/orders":                "TestDemo_BooksOfOnceboxBalance$",

	// These wait for a change of their own, of their subject, or of what they read. `make vet` compiles them.
	"test/env": "", "test/kit/browser": "", "test/faults/cluster": "", "test/faults/surroundings": "", "test/operations/session": "",
	"test/compat/layouts": "", "test/compat/programs": "", "test/compat/release": "",
	"examples/dynamodb": "", "test/random/streams": "", "test/random/incarnations": "",
	"test/measure/bench": "", "test/measure/sinks": "", "test/measure/console": "", "test/measure/growth": "", "test/measure/sweep": "",
	"test/measure/stores": "", "test/measure/peers/consume": "", "test/measure/peers/flow": "", "test/measure/peers/relay": "",
	"test/measure/peers/saga": "", "test/measure/peers/wide": "",
}

// The build tags. Those of the core leave out every client but those of Postgres and NATS.
const (
	allTags  = "failpoint"
	coreTags = allTags + ",nokafka,norabbitmq,noredis,nomongodb,nodynamodb,nosqs"
)

const (
	// raced run the library's goroutines, and so run under the race detector, except in `make test`.
	raced = `store/... consumer/... outbox/... saga jobs shards console metrics health internal/... cmd/oncebox
		test/e2e test/e2e/sqs test/service test/service/lambda test/http/endpoints`
	// machinery says how tests run. A change to it runs the tools in full, and every other layer in short form.
	machinery = "Makefile go.work .ci/... tools/... test/layers/... test/env/..."
)

var (
	// alone kill by the clock, which is more work the longer it takes, or wait for MongoDB, which yields its core after each
	// command. Beside other tests, they take two or three times as long in full. The examples of the last release would also
	// share a table of DynamoDB with ours, and a function on Lambda has half a second of real time to store a letter. The
	// world on real servers waits for one answer at a time.
	alone = []string{
		"store/mongodb", "test/faults/crash", "test/faults/cluster", "test/random/order", "examples/orders", "test/compat/programs",
		"test/service/lambda", "test/random/world", "test/random/differential/mongodb",
	}
	// slowest start first, so that no core is idle at the end.
	slowest = []string{
		"test/e2e", "test/random/world", "store/postgres", "cmd/oncebox", "outbox", "consumer", "test/faults/crash", "test/service", "store/dynamodb", "store/redis",
		"examples", "test/operations/monitoring", "test/env", "test/operations/session", "test/faults/failover", "test/random/differential",
		"cmd/internal/design/files",
	}
	// outside are modules that are not in the workspace, and have no tests that can run.
	outside = []string{"tools", "test/libraries/containers"}
	// inert files matter only to the tests that read them, and to the layer repo. A changed go.mod is read line by line.
	inert = regexp.MustCompile(`^docs/|\.md$|(^|/)go\.(mod|sum|work\.sum)$|^(LICENSE|\.gitignore|\.golangci\.yaml)$`)
)

func layerNames() (names []string) {
	for _, l := range layers {
		names = append(names, l.name)
	}
	return names
}

// matches returns the length of the longest of the patterns that stands for a path, or 0.
func matches(patterns, path string) (longest int) {
	for pattern := range strings.FieldsSeq(patterns) {
		if folder, all := strings.CutSuffix(pattern, "/..."); path == folder || all && within(path, folder) {
			longest = max(longest, len(folder))
		}
	}
	return longest
}

func matchesAny(patterns, path string) bool { return matches(patterns, path) > 0 }

// homeOf returns the layer of a package, or nil.
func homeOf(dir string) *layer {
	home := slices.MaxFunc(layers, func(a, b *layer) int { return matches(a.packages, dir) - matches(b.packages, dir) })
	if !matchesAny(home.packages, dir) {
		return nil
	}
	return home
}

// layerOf returns the layer of a package's test.
func layerOf(dir, test string) *layer {
	for _, l := range layers {
		if len(named(l.guests[dir], test)) > 0 {
			return l
		}
	}
	return homeOf(dir)
}

// named returns the tests whose names begin with one of the regular expressions, which white space separates.
func named(patterns string, tests ...string) []string {
	if patterns == "" {
		return nil
	}
	wanted := regexp.MustCompile("^(" + strings.Join(strings.Fields(patterns), "|") + ")")
	return slices.DeleteFunc(slices.Clone(tests), func(test string) bool { return !wanted.MatchString(test) })
}
