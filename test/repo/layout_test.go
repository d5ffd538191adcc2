package repo_test

import (
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const module = "github.com/oncebox/oncebox"

// TestMain runs the tests in the top folder of the repository.
func TestMain(m *testing.M) {
	if err := os.Chdir("../.."); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// floors is the import rule, from the ground up: a package imports from its own floor and from those below. A folder
// stands for all packages in it, unless a longer name is listed too.
var floors = [][]string{
	{"dedup", "migrations", "internal", "internal/msgtype/tags", "internal/engine/feedback", "internal/engine/greeting"},
	{"store", "internal/destination", "internal/metered", "internal/rebuild", "internal/roles", "internal/rounds", "internal/restore/age", "internal/servicestate"},
	{"internal/engine"},
	{"consumer", "outbox", "saga", "jobs", "shards", "internal/msgtype/decoded"},
	{"broker", "consumer/loop", "consumer/internal/membroker", "console", "doctor", "health", "metrics", "internal/triage", "internal/repair", "internal/ondemand", "internal/rehearsal", "internal/sagas/ending"},
	{"internal/msgtype", "internal/contract/deployment", "internal/sagas/receiver"},
	{".", "consumer/consumertest", "consumer/sqs"},
	{"cmd", "internal/testing"},
}

// importers says who may import what the floors alone would allow to many. Other modules must be listed here.
var importers = map[string][]string{
	// Features know the ports, and no backend.
	module + "/store/memory":     {"store/memory", "consumer/consumertest"},
	module + "/store/postgres":   {".", "store/postgres", "consumer/consumertest", "cmd/oncebox", "internal/testing"},
	module + "/store/mongodb":    {"store/mongodb", "cmd/mongodb"},
	module + "/store/redis":      {"store/redis", "cmd/redis"},
	module + "/store/dynamodb":   {"store/dynamodb", "cmd/dynamodb"},
	module + "/consumer/sqs":     {"consumer/sqs"},
	module + "/internal/testing": {"internal/testing"},
	// The parts of the Postgres store reach the database through db, and not each other.
	module + "/store/postgres/internal/admin":   {"store/postgres/."},
	module + "/store/postgres/internal/erasure": {"store/postgres/."},
	module + "/store/postgres/internal/records": {"store/postgres/.", "store/postgres/internal/admin"},
	module + "/store/postgres/internal/relay":   {"store/postgres/."},
	module + "/store/postgres/internal/sagas":   {"store/postgres/."},
	module + "/store/postgres/internal/sweep":   {"store/postgres/."},
	// Data flows from the consumer to the outbox; a saga knows its consumer by an interface.
	module + "/consumer": {".", "broker", "consumer", "jobs", "console", "metrics", "cmd", "internal/msgtype/.", "internal/rehearsal", "internal/repair", "internal/testing"},
	// The engine has one door, and these are its entrances.
	module + "/internal/engine/.": {".", "consumer/.", "consumer/httpguard", "consumer/webhook", "consumer/internal/flow", "jobs", "internal/msgtype", "internal/sagas/receiver"},

	"github.com/ThreeDotsLabs/watermill": {".", "broker", "consumer", "outbox", "saga", "shards", "console", "internal/wiring", "internal/msgtype", "internal/rehearsal", "internal/sagas/ending", "internal/sagas/receiver", "internal/testing"},
	"github.com/jackc/pgx/v5": {
		".", "broker/.", "broker/sqlqueue", "store/postgres", "migrations", "consumer/consumertest", "consumer/sqlqueue", "shards", "doctor", "metrics", "cmd",
		"internal/namespace", "internal/pgshared/beside", "internal/pgshared/lookout", "internal/pgshared/streams", "internal/testing",
	},
	"github.com/nats-io/nats.go":                              {"broker/nats", "consumer/nats", "consumer/loop/natsloop", "outbox/sink/jetstream", "cmd"},
	"github.com/rabbitmq/amqp091-go":                          {"broker/amqp", "consumer/amqp", "consumer/loop/amqploop", "outbox/sink/amqp", "cmd"},
	"github.com/twmb/franz-go":                                {"broker/kafka", "consumer/kafka", "consumer/loop/kafkaloop", "outbox/sink/kafka", "cmd"},
	"github.com/prometheus/client_golang":                     {".", "metrics"},
	"github.com/prometheus/client_golang/prometheus/promhttp": nil, // its tests need a module of 39 MB
	"github.com/prometheus/common":                            {"."},
	"google.golang.org/protobuf":                              {"internal/msgtype"},
	"github.com/netresearch/go-cron":                          {"jobs"},
	"github.com/tink-crypto/tink-go/v2":                       {"consumer/sealed"},
	"github.com/stretchr/testify":                             {"store/storetest", "internal/testing"},
	"github.com/cenkalti/backoff/v5":                          {"consumer", "outbox", "saga", "shards", "internal/engine/."},
	"github.com/google/uuid":                                  {"dedup/provider", "consumer/sqlqueue"},
	"github.com/spf13":                                        {"cmd"},
	"go.mongodb.org/mongo-driver/v2":                          {"store/mongodb", "cmd/mongodb"},
	"github.com/redis/go-redis/v9":                            {"store/redis", "cmd/redis"},
	"github.com/aws":                                          {"store/dynamodb", "cmd/dynamodb", "consumer/sqs"},
	"go.opentelemetry.io/otel":                                {".", "consumer", "outbox", "saga", "jobs", "metrics", "internal/engine/.", "internal/headers/carry"},
	"go.yaml.in/yaml/v3":                                      {"cmd"},
	"golang.org/x/sync":                                       {".", "consumer", "outbox", "saga", "internal/engine/."},
	"golang.org/x/text":                                       {"dedup", "cmd", "internal/repair", "internal/triage"},
}

// within reports whether the path is the folder, or lies in it. "folder/." is the folder alone.
func within(path, folder string) bool {
	return path == strings.TrimSuffix(folder, "/.") || strings.HasPrefix(path, folder+"/")
}

// floorOf returns the floor of a package, or -1.
func floorOf(dir string) int {
	found, longest := -1, 0
	for floor, folders := range floors {
		for _, folder := range folders {
			if within(dir, folder) && len(folder) > longest {
				found, longest = floor, len(folder)
			}
		}
	}
	return found
}

// inLibrary reports whether a folder is part of a module that users require.
func inLibrary(dir string) bool {
	return !slices.ContainsFunc([]string{"test", "cmd/test", "examples", "tools"}, func(other string) bool { return within(dir, other) })
}

func TestLayout_PackagesImportOnlyWhatTheyMay(t *testing.T) {
	t.Parallel()
	eachFile(t, func(file, dir string) {
		if !inLibrary(dir) || strings.HasSuffix(file, "_test.go") {
			return
		}
		require.NotEqual(t, -1, floorOf(dir), "package %s is on no floor", dir)
		for _, imported := range importsOf(t, file) {
			ours, listed := strings.CutPrefix(imported, module+"/")
			if imported == module {
				ours, listed = ".", true
			}
			if listed && floorOf(ours) > floorOf(dir) {
				t.Errorf("%s imports %s, which is on a floor above it", file, ours)
			}
			for what, who := range importers {
				if !within(imported, what) {
					continue
				}
				if listed = true; !slices.ContainsFunc(who, func(folder string) bool { return within(dir, folder) }) {
					t.Errorf("%s imports %s, which only these may: %v", file, imported, who)
				}
			}
			if host, _, _ := strings.Cut(imported, "/"); !listed && strings.Contains(host, ".") {
				t.Errorf("%s imports %s: add its module to importers, with the reason in the commit", file, imported)
			}
		}
	})
}

func TestLayout_TheEngineKnowsNothingOfWatermill(t *testing.T) {
	t.Parallel()
	listed, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "./internal/engine/...").Output()
	require.NoError(t, err)
	require.Contains(t, string(listed), module+"/store\n")
	require.NotContains(t, string(listed), "watermill")
}

// A fact travels as a parameter or a field, so no package needs to set a variable of another before main runs.
func TestLayout_TheLibraryHasNoInit(t *testing.T) {
	t.Parallel()
	eachFile(t, func(file, dir string) {
		if !inLibrary(dir) || strings.HasSuffix(file, "_test.go") {
			return
		}
		source, err := os.ReadFile(file)
		require.NoError(t, err)
		require.False(t, strings.Contains(string(source), "\nfunc init() {"), "%s has a function init", file)
	})
}

func TestLayout_RulesNameOnlyPackagesThatExist(t *testing.T) {
	t.Parallel()
	folders := slices.Concat(floors...)
	for _, who := range importers {
		folders = append(folders, who...)
	}
	for _, folder := range folders {
		require.DirExists(t, folder)
	}
}

func TestLayout_InternalHasNothingThatOnlyTheCommandUses(t *testing.T) {
	t.Parallel()
	usedElsewhere := make(map[string]bool)
	eachFile(t, func(file, dir string) {
		for _, imported := range importsOf(t, file) {
			if ours, _ := strings.CutPrefix(imported, module+"/"); within(ours, "internal") {
				usedElsewhere[ours] = usedElsewhere[ours] || !within(dir, "cmd") && dir != ours
			}
		}
	})
	require.NotEmpty(t, usedElsewhere)
	for dir, used := range usedElsewhere {
		require.True(t, used, "%s belongs in cmd/internal", dir)
	}
}

// vague are names that say nothing.
var vague = []string{"util", "utils", "common", "helper", "helpers", "types", "models", "misc", "shared"}

func TestLayout_FilesAreNamedAfterAConcept(t *testing.T) {
	t.Parallel()
	eachFile(t, func(file, dir string) {
		name := strings.TrimSuffix(strings.TrimSuffix(path.Base(file), ".go"), "_test")
		for _, part := range append(strings.Split(dir, "/"), name) {
			require.NotContains(t, vague, part, "%s: the name says nothing", file)
		}
	})
}

func TestLayout_EveryPackageSaysWhatItIsFor(t *testing.T) {
	t.Parallel()
	said := make(map[string]bool)
	eachFile(t, func(file, dir string) {
		if strings.HasSuffix(file, "_test.go") {
			return
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.PackageClauseOnly|parser.ParseComments)
		require.NoError(t, err)
		said[dir] = said[dir] || parsed.Doc.Text() != ""
	})
	for dir, has := range said {
		require.True(t, has, "package %s has no package comment", dir)
	}
}

func TestLayout_RootModuleHasNoServers(t *testing.T) {
	t.Parallel()
	list := exec.CommandContext(t.Context(), "go", "list", "-m", "all")
	list.Env = append(os.Environ(), "GOWORK=off")
	modules, err := list.Output()
	require.NoError(t, err)
	for _, server := range []string{
		"nats-server", "testcontainers", "docker", "moby", "embedded-postgres", "kfake", "toxiproxy", "miniredis", "containerd", "mongo-driver", "go-redis", "aws-sdk", "aws-lambda", "minidyn",
	} {
		require.NotContains(t, string(modules), server, "servers, fakes and test infrastructure live in the modules test and examples")
	}
}

// `go mod tidy` downloads what a program imports, and what the tests of those packages import.
func TestLayout_OnlyPackagesForABrokerDownloadItsClient(t *testing.T) {
	t.Parallel()
	clients := []string{"github.com/nats-io/nats.go", "github.com/rabbitmq/amqp091-go", "github.com/twmb/franz-go"}
	list := exec.CommandContext(t.Context(), "go", "list", "-test", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "./...")
	list.Env, list.Stderr = append(os.Environ(), "GOWORK=off"), os.Stderr
	listed, err := list.Output()
	require.NoError(t, err)
	var checked []string
	for line := range strings.Lines(string(listed)) {
		imports := strings.Fields(line)
		dir := path.Join(".", strings.TrimPrefix(strings.TrimSuffix(strings.TrimSuffix(imports[0], ".test"), "_test"), module))
		checked = append(checked, dir)
		for _, client := range clients {
			needs := slices.ContainsFunc(imports, func(imported string) bool { return within(imported, client) })
			if dir == "shards" && client == clients[0] { // its example is a whole program, on NATS
				continue
			}
			if needs && !slices.ContainsFunc(importers[client], func(folder string) bool { return within(dir, folder) }) {
				t.Errorf("whoever imports %s downloads %s: move the test that imports it to the module test", dir, client)
			}
		}
	}
	require.Subset(t, checked, []string{".", "broker/sqlqueue", "consumer", "dedup", "migrations", "store", "store/postgres"})
}

// generated holds what ent and sqlc generate.
const generated = "test/libraries/databases/internal"

// eachFile calls visit for each Go file of the repository, with its folder; generated ones are left out.
func eachFile(t *testing.T, visit func(file, dir string)) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && (strings.HasPrefix(entry.Name(), ".") && file != "." || entry.Name() == "testdata" || filepath.ToSlash(file) == generated) {
			return filepath.SkipDir
		}
		if strings.HasSuffix(file, ".go") {
			visit(filepath.ToSlash(file), filepath.ToSlash(filepath.Dir(file)))
		}
		return nil
	}))
}

func importsOf(t *testing.T, file string) []string {
	t.Helper()
	parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
	require.NoError(t, err)
	imports := make([]string, len(parsed.Imports))
	for i, one := range parsed.Imports {
		imports[i], err = strconv.Unquote(one.Path.Value)
		require.NoError(t, err)
	}
	return imports
}
