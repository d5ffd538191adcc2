package oncebox_test

import (
	"bytes"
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

// The modules that packages may import.
const (
	watermill = "github.com/ThreeDotsLabs/watermill"
	pgx       = "github.com/jackc/pgx/v5"
	testify   = "github.com/stretchr/testify"
)

// layout is the import rule: what each package may import beyond the standard library. A
// new package is a new line here, with its reason in the commit. Data flows one way:
// broker → consumer → store; the rules in the middle know neither side, and backends and
// features never know one another.
var layout = map[string][]string{
	".":     {},
	"dedup": {"golang.org/x/text/unicode/norm"}, // one text has one fingerprint, however it is composed
	"store": {module + "/internal/headers", module + "/dedup", module + "/dedup/provider"},
	// Rules about payment providers, and their keys on the way out.
	"dedup/provider": {module + "/dedup", "github.com/google/uuid"},

	"store/memory":    {module + "/dedup", module + "/dedup/provider", module + "/store", module + "/internal/bell"},
	"store/postgres":  {module + "/dedup", module + "/dedup/provider", module + "/store", module + "/internal/bell", module + "/internal/deadline", module + "/internal/repeats", module + "/internal/namespace", pgx},
	"store/storetest": {module + "/internal/headers", module + "/dedup", module + "/dedup/provider", module + "/store", testify},
	"migrations":      {pgx, "github.com/jackc/tern/v2/migrate"},

	"outbox": {
		module + "/internal/headers", module + "/dedup", module + "/store", module + "/internal/failpoint", module + "/internal/logs", watermill,
		"github.com/cenkalti/backoff/v5", "golang.org/x/sync/errgroup",
		// Trace context in the headers, and spans.
		"go.opentelemetry.io/otel/propagation", "go.opentelemetry.io/otel/trace", "go.opentelemetry.io/otel/attribute", "go.opentelemetry.io/otel/codes",
	},
	"outbox/sink/amqp":      {module + "/internal/headers", module + "/dedup", module + "/outbox", module + "/store", "github.com/rabbitmq/amqp091-go", "golang.org/x/sync/singleflight"},
	"outbox/sink/jetstream": {module + "/internal/headers", module + "/dedup", module + "/outbox", module + "/store", "github.com/nats-io/nats.go"},
	"outbox/sink/kafka":     {module + "/internal/headers", module + "/dedup", module + "/outbox", module + "/store", "github.com/twmb/franz-go"},
	"outbox/sink/watermill": {module + "/internal/headers", module + "/outbox", module + "/store", watermill},

	"consumer": {
		module + "/internal/headers", module + "/dedup", module + "/dedup/provider", module + "/store", module + "/outbox", module + "/internal/deadline", module + "/internal/failpoint", module + "/internal/logs",
		module + "/consumer/internal/wiring", module + "/internal/repeats",
		watermill, "github.com/cenkalti/backoff/v5",
		"go.opentelemetry.io/otel/propagation", "go.opentelemetry.io/otel/trace", "go.opentelemetry.io/otel/attribute", "go.opentelemetry.io/otel/codes",
	},
	// What performs its leased steps is a consumer, which it knows by an interface only.
	"saga": {
		module + "/dedup", module + "/store", module + "/outbox", module + "/internal/failpoint", module + "/internal/logs", module + "/internal/drawing",
		watermill, "github.com/cenkalti/backoff/v5", "golang.org/x/sync/errgroup",
	},
	// What runs at set times. Each of them is an intent of a leased consumer.
	"jobs": {module + "/consumer", module + "/dedup", module + "/internal/logs", module + "/store", "github.com/netresearch/go-cron", "go.opentelemetry.io/otel/trace"},
	// Keys that can be exchanged, for stored answers. Tink is a dependency of who asks for them.
	"consumer/sealed": {"github.com/tink-crypto/tink-go/v2"},
	// Front doors that are no broker.
	"consumer/httpguard": {module + "/consumer", module + "/dedup", module + "/internal/logs", module + "/store", "go.opentelemetry.io/otel/trace"},
	"consumer/webhook":   {module + "/consumer", module + "/dedup", module + "/internal/logs", module + "/store", "github.com/standard-webhooks/standard-webhooks/libraries", "go.opentelemetry.io/otel/trace"},
	// What stands between a subscriber and its consumer; both ask.
	"consumer/internal/wiring": {watermill},
	// What the subscribers below share.
	"consumer/internal/subscription": {module + "/consumer", module + "/consumer/internal/wiring", module + "/dedup", module + "/internal/logs", watermill},
	// Watermill's own adapters can't be made safe by settings, so these are on the clients.
	"consumer/amqp":  {module + "/internal/headers", module + "/consumer", module + "/consumer/internal/subscription", watermill, "github.com/rabbitmq/amqp091-go", "github.com/cenkalti/backoff/v5"},
	"consumer/kafka": {module + "/internal/headers", module + "/consumer", module + "/consumer/internal/subscription", watermill, "github.com/twmb/franz-go"},
	"consumer/nats":  {module + "/internal/headers", module + "/consumer", module + "/consumer/internal/subscription", watermill, "github.com/nats-io/nats.go"},
	// Watermill's own hands over one message at a time, and keeps a transaction open meanwhile.
	"consumer/sqlqueue": {module + "/consumer", module + "/consumer/internal/subscription", watermill, pgx, "github.com/google/uuid"},
	// For users' tests of their handlers, on real stores.
	"consumer/consumertest": {
		module + "/consumer", module + "/dedup", module + "/dedup/provider", module + "/migrations", module + "/store", module + "/store/memory", module + "/store/postgres",
		watermill, pgx,
	},
	// Makes Watermill's own adapter safe, and needs no client for that.
	"consumer/redis": {module + "/consumer/internal/subscription", watermill},

	// Runs a program for many databases, and looks whether one answers; what runs there is its caller's business.
	"shards": {module + "/internal/logs", module + "/internal/namespace", watermill, pgx, "github.com/cenkalti/backoff/v5"},

	// Looks at a store and its server; which store is its caller's business.
	"doctor": {module + "/migrations", module + "/store", pgx},
	// Looks at Go programs.
	"doctor/source": {module + "/doctor", module + "/internal/syntax"},

	// What all of them tell, for Prometheus; pgx for its pool, and traces for exemplars.
	"metrics": {
		module + "/consumer", module + "/consumer/httpguard", module + "/consumer/webhook", module + "/dedup", module + "/outbox", module + "/saga", module + "/store",
		"github.com/prometheus/client_golang", pgx, "go.opentelemetry.io/otel/trace",
	},
	// Pages for operators. consumer and Watermill are for the keys of a topic's other consumers.
	"console": {module + "/consumer", module + "/dedup", module + "/dedup/provider", module + "/internal/triage", module + "/saga", module + "/store", watermill},
	// Probes need no metrics.
	"health": {module + "/internal/logs", module + "/store"},

	// Not for tests alone: bounds short operations with few timers; the standard library only.
	"internal/deadline": {},
	// Not for tests alone: tells a failure that keeps happening to one message from an outage.
	"internal/repeats": {},
	// Not for tests alone: the headers that one package writes and another reads; the standard library only.
	"internal/headers": {},
	// Not for tests alone: what stores commit is heard in their process.
	"internal/bell": {},
	// Not for tests alone: what is logged is few and useful; the standard library only.
	"internal/logs": {},
	// Not for tests alone: a pool carries the name of its database to a store.
	"internal/namespace": {pgx},
	// Not for tests alone: where tests kill the process; empty without its build tag.
	"internal/failpoint": {},
	// Not for tests alone: serves a handler to one browser of this machine.
	"internal/loopback": {},
	// A shop with every trouble that the console shows, for its tests and the demo.
	"internal/badnight": {
		module + "/consumer", module + "/dedup", module + "/dedup/provider", module + "/internal/fakeprovider", module + "/outbox", module + "/saga",
		module + "/store", module + "/store/postgres", watermill,
	},
	// Reads Go programs, for whoever looks for something in them.
	"internal/syntax": {"golang.org/x/mod"},
	// What providers and banks export, in whichever encoding; it knows nothing of records.
	"internal/statement": {"golang.org/x/text"},
	// Compares records with that.
	"internal/reconcile": {module + "/dedup", module + "/dedup/provider", module + "/internal/statement", module + "/store"},
	// Drawings and texts for people; they know nothing of messages.
	"internal/drawing":  {},
	"internal/document": {},
	// The design of a system: what sources say, what follows, and what is written of it.
	"internal/design":            {module + "/dedup/provider", module + "/internal/document"},
	"internal/design/program":    {module + "/consumer", module + "/consumer/httpguard", module + "/consumer/webhook", module + "/jobs", module + "/saga", module + "/dedup/provider", module + "/doctor", module + "/doctor/source", module + "/internal/design", module + "/internal/document", module + "/internal/syntax"},
	"internal/design/running":    {module + "/dedup", module + "/doctor", module + "/migrations", module + "/internal/design", module + "/internal/document", module + "/store", pgx},
	"internal/design/answers":    {module + "/internal/design", module + "/internal/document", "go.yaml.in/yaml/v3"},
	"internal/design/chapters":   {module + "/dedup", module + "/dedup/provider", module + "/internal/design", module + "/internal/design/files", module + "/internal/document", module + "/internal/drawing", module + "/migrations", module + "/saga"},
	"internal/design/files":      {module + "/dedup/provider", module + "/internal/design", module + "/internal/document", module + "/migrations"},
	"internal/design/designtest": {module + "/internal/design", module + "/internal/document"},
	"internal/daemon":            {},
	"internal/embedpg":           {pgx, module + "/internal/daemon"},
	"internal/triage":            {module + "/dedup", module + "/store"},
	"internal/fakeprovider":      {module + "/dedup/provider"},
	"internal/roundtrips":        {},
	"internal/pgtest":            {pgx, testify, module + "/internal/embedpg", module + "/migrations"},

	"cmd/oncebox": {
		// To write a system's design.
		module + "/internal/design", module + "/internal/design/answers", module + "/internal/design/chapters", module + "/internal/design/files",
		module + "/internal/design/program", module + "/internal/design/running", module + "/internal/document", "golang.org/x/term",
		module + "/consumer", module + "/consumer/sealed", module + "/dedup", module + "/doctor", module + "/doctor/source", module + "/dedup/provider", module + "/migrations", module + "/saga", module + "/store", module + "/store/postgres",
		module + "/console", module + "/internal/loopback",
		module + "/shards", // to ask several databases
		pgx, "github.com/spf13/cobra", "github.com/spf13/pflag",
		// To compare records with what providers say.
		module + "/internal/reconcile", module + "/internal/statement",
		// To relay what is in an outbox.
		module + "/internal/triage",
		module + "/outbox", module + "/outbox/sink/amqp", module + "/outbox/sink/jetstream", module + "/outbox/sink/kafka",
		"github.com/nats-io/nats.go", "github.com/rabbitmq/amqp091-go", "github.com/twmb/franz-go",
	},
}

// forTestsOnly may be imported by test files and by the modules test and examples.
var forTestsOnly = []string{module + "/internal/badnight", module + "/internal/brokers", module + "/internal/daemon", module + "/internal/embedpg", module + "/internal/fakeprovider", module + "/internal/pgtest", module + "/internal/roundtrips"}

func TestLayout_PackagesImportOnlyWhatTheyMay(t *testing.T) {
	t.Parallel()
	eachFile(t, func(file, dir string) {
		if strings.HasPrefix(dir, "test") || strings.HasPrefix(dir, "examples") || strings.HasPrefix(dir, "tools") || strings.HasPrefix(dir, "internal/brokers") {
			return // modules of their own: no package of the library imports them, and they may import all
		}
		allowed, known := layout[dir]
		require.True(t, known, "package %s is not in the layout: add a line to layout in layout_test.go, with the reason in the commit", dir)
		if strings.HasSuffix(file, "_test.go") {
			return
		}
		for _, imported := range importsOf(t, file) {
			if !strings.Contains(strings.Split(imported, "/")[0], ".") {
				continue // the standard library
			}
			require.False(t, slices.Contains(forTestsOnly, imported) && !strings.HasPrefix(dir, "internal/"),
				"%s imports %s, which is for tests", file, imported)
			require.True(t, slices.ContainsFunc(allowed, func(one string) bool {
				return imported == one || strings.HasPrefix(imported, one+"/") && !strings.HasPrefix(one, module)
			}), "%s imports %s, which package %s may not: see layout in layout_test.go", file, imported, dir)
		}
	})
}

func TestLayout_RulesNameOnlyPackagesThatExist(t *testing.T) {
	t.Parallel()
	for dir := range layout {
		require.DirExists(t, dir)
	}
}

// vague are names that say nothing.
var vague = []string{"util", "utils", "common", "helper", "helpers", "types", "models", "misc", "base", "shared"}

func TestLayout_FilesAreSmallAndNamedAfterAConcept(t *testing.T) {
	t.Parallel()
	const longest = 600
	var lengths []int
	eachFile(t, func(file, dir string) {
		name := strings.TrimSuffix(strings.TrimSuffix(path.Base(file), ".go"), "_test")
		for _, part := range append(strings.Split(dir, "/"), name) {
			require.False(t, slices.Contains(vague, part), "%s: %q says nothing", file, part)
		}
		content, err := os.ReadFile(file)
		require.NoError(t, err)
		lines := bytes.Count(content, []byte("\n"))
		require.LessOrEqual(t, lines, longest, "%s: one concept a file", file)
		lengths = append(lengths, lines)
	})
	slices.Sort(lengths)
	require.LessOrEqual(t, lengths[len(lengths)/2], 120, "the median file is too long")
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
		"nats-server", "testcontainers", "docker", "moby", "embedded-postgres", "kfake", "toxiproxy", "miniredis", "containerd",
	} {
		require.NotContains(t, string(modules), server, "servers, fakes and test infrastructure live in the modules test and examples")
	}
}

// generated holds what ent and sqlc generate.
const generated = "test/databases/internal"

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
