package examples_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/doctor/source"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// programs has the folder of each that is one file, with the variables that it takes.
var programs = map[string][]string{
	"kafka":     {"ONCEBOX_POSTGRES_DSN", "ONCEBOX_KAFKA_BROKERS"},
	"rabbitmq":  {"ONCEBOX_POSTGRES_DSN", "ONCEBOX_AMQP_URL"},
	"nats":      {"ONCEBOX_POSTGRES_DSN", "ONCEBOX_NATS_URL"},
	"sql-queue": {"ONCEBOX_POSTGRES_DSN"},
	"redis":     {"ONCEBOX_POSTGRES_DSN", "ONCEBOX_REDIS_URL"},
}

func TestExamples_BillEachOrderOnceAndTellOfIt(t *testing.T) {
	t.Parallel()
	built := t.TempDir()
	build := exec.CommandContext(t.Context(), "go", "build", "-o", built)
	for program := range programs {
		build.Args = append(build.Args, "./"+program)
	}
	out, err := build.CombinedOutput()
	require.NoError(t, err, "%s", out)
	for program, variables := range programs {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			// A broker may deliver more often than it was told to.
			result := `(?:^|\n)RESULT broker=` + program + ` deliveries=[2-9]\d invoices=10 events=10\n$`
			database := pgtest.Empty(t)
			for range 2 { // as whoever tries one does
				out := output(t, variables, "env", "ONCEBOX_POSTGRES_DSN="+database, filepath.Join(built, program))
				require.Regexp(t, result, out)
			}
		})
	}
}

// Who reads one of them needs no other file, and can put it into a module of their own.
func TestExamples_AreOneFileEachAndNeedNothingInternal(t *testing.T) {
	t.Parallel()
	for program := range programs {
		files, err := filepath.Glob(filepath.Join(program, "*.go"))
		require.NoError(t, err)
		require.Equal(t, []string{filepath.Join(program, "main.go")}, files)
		code, err := os.ReadFile(files[0])
		require.NoError(t, err)
		require.NotRegexp(t, `"github.com/oncebox/oncebox/.*(internal|examples)`, string(code), files[0])
		require.Less(t, strings.Count(string(code), "\n"), 200, "%s: the shortest complete program", files[0])
	}
}

func TestExamples_ThePartsToCopyNeedNothingInternal(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"payments/pay.go", "webhook/service.go", "redis-store/main.go", "dynamodb/main.go"} {
		code, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotRegexp(t, `"github.com/oncebox/oncebox/.*(internal|examples)`, string(code), file)
	}
}

func TestDemo_HasNoClientOfKafkaUnlessItIsAskedFor(t *testing.T) {
	t.Parallel()
	require.NotContains(t, output(t, nil, "go", "list", "-tags", "nokafka", "-deps", "./orders"), "franz-go")
}

func TestDemo_HasNoDriverOfMongoDBUnlessItIsAskedFor(t *testing.T) {
	t.Parallel()
	require.NotContains(t, output(t, nil, "go", "list", "-tags", "nomongodb", "-deps", "./orders", "../test/env"), "mongo-driver")
}

// planned returns the command by which make builds for a target.
func planned(t *testing.T, target ...string) string {
	t.Helper()
	return regexp.MustCompile(`go build .*`).FindString(output(t, nil, append([]string{"make", "-n", "-C", ".."}, target...)...))
}

func TestDemo_LinksOnlyWhatItUses(t *testing.T) {
	t.Parallel()
	tags := regexp.MustCompile(`-tags '([^']+)'`).FindStringSubmatch(planned(t, "demo"))
	require.Len(t, tags, 2)
	linked := output(t, nil, "go", "list", "-tags", tags[1], "-deps", "./orders", "../test/env")
	for _, unused := range []string{"franz-go", "amqp091", "go-redis", "watermill-sql", "sqlqueue", "mongo-driver", "aws-sdk", "openshop"} {
		require.NotContains(t, linked, unused)
	}
}

func TestDemo_MeasuresSpeedOnlyInAnOptimizedBuild(t *testing.T) {
	t.Parallel()
	require.Contains(t, planned(t, "demo"), "-N -l")
	require.NotContains(t, planned(t, "demo", "ARGS=--measure 10s"), "-N -l")
}

// The demo has handlers that are wrong, to compare with.
func TestExamples_TheDoctorFindsNothingOutsideOfTheDemo(t *testing.T) {
	t.Parallel()
	findings, err := source.Scan("./...")
	require.NoError(t, err)
	for _, finding := range findings {
		if !strings.HasPrefix(filepath.ToSlash(finding.Subject), "orders/") {
			t.Errorf("%s: %s: %s", finding.Rule, finding.Subject, finding.Found)
		}
	}
}

func TestMongoDB_EachOrderIsBilledOnce(t *testing.T) {
	t.Parallel()
	out := output(t, []string{"ONCEBOX_MONGODB_URL", "ONCEBOX_NATS_URL"}, "go", "run", "./mongodb")
	require.Regexp(t, `(?:^|\n)RESULT store=mongodb deliveries=[2-9]\d invoices=10 events=\d\d\n$`, out)
}

func TestRedisStore_EachPaymentIsChargedOnce(t *testing.T) {
	t.Parallel()
	out := output(t, []string{"ONCEBOX_REDIS_URL"}, "go", "run", "./redis-store")
	require.Equal(t, "RESULT store=redis requests=50 lost=0 doubled=0\n", out)
}

func TestDynamoDB_EachOrderIsBilledAndAnnouncedOnce(t *testing.T) {
	t.Parallel()
	out := output(t, []string{"ONCEBOX_DYNAMODB_URL"}, "go", "run", "./dynamodb")
	require.Regexp(t, `\nRESULT store=dynamodb orders=10 lost=0 doubled=0\n$`, out)
}

func TestWebhook_EachEventIsStoredOnceAndBilled(t *testing.T) {
	t.Parallel()
	out := output(t, []string{"ONCEBOX_POSTGRES_DSN"}, "go", "run", "./webhook")
	require.Regexp(t, `(?:^|\n)10 events came 18 times; 10 invoices, for 10 of them\nRESULT events=10 delivered=18 stored_twice=0 lost=0 refused=2\n$`, out)
}

func TestPayments_KilledWorkersChargeNobodyTwice(t *testing.T) {
	t.Parallel()
	out := output(t, []string{"ONCEBOX_POSTGRES_DSN"}, "go", "run", "./payments")
	require.Equal(t, 4, strings.Count(out, "the worker killed before it hears of it\n"), "%s", out)
	require.Regexp(t, `\nRESULT orders=14 charged=14 lost=0 parked=2 resolved=2 charged_twice=0 never_charged=0\n$`, out)
}

func TestCheckout_KilledServicesChargeNobodyTwiceAndLeakNoStock(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"./checkout", "./internal/routed"} {
		out := output(t, []string{"ONCEBOX_POSTGRES_DSN", "ONCEBOX_NATS_URL"}, "go", "run", program, "--orders", "100")
		require.Regexp(t, `\nRESULT sagas=100 completed=[1-9]\d* rolled_back=[1-9]\d* parked=\d+ charged_twice=0 stock_leaked=0\n$`, out)
	}
}

// output runs an example that takes these variables, and returns what it prints.
func output(t *testing.T, variables []string, command ...string) string {
	t.Helper()
	for _, name := range variables {
		require.NotEmpty(t, os.Getenv(name), "%s is not set; run `make test/all`, which starts the servers", name)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	example := exec.CommandContext(ctx, command[0], command[1:]...)
	example.Stderr = os.Stderr
	out, err := example.Output()
	require.NoError(t, err, "%s", out)
	return string(out)
}
