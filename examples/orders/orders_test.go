package main

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

func TestMain(m *testing.M) {
	// The demo starts its own program as workers; under test that is this binary.
	if len(os.Args) > 1 && (os.Args[1] == workerArgument || os.Args[1] == relayArgument) {
		main()
		return
	}
	if os.Getenv("ONCEBOX_DEMO") != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// demoWith returns the demo as a command. If it takes too long it is interrupted, so that it ends its workers and says
// what it has waited for.
func demoWith(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	demo := exec.CommandContext(ctx, os.Args[0], args...)
	demo.Env = append(os.Environ(), "ONCEBOX_DEMO=1")
	demo.Cancel, demo.WaitDelay = func() error { return demo.Process.Signal(os.Interrupt) }, time.Minute
	return demo
}

func TestDemo_BooksOfOnceboxBalance(t *testing.T) {
	for broker, doubled := range extent.Of(map[string]string{"nats": "0"}, map[string]string{"nats": "0", "kafka": "0", "rabbitmq": `\d+`, "sql": `\d+`}) {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			demo := demoWith(t, "--broker", broker, "--messages", "100", "--seed", "7", "--kill-every", "300ms", "--measure", "2m")
			demo.Env = append(demo.Env, "ONCEBOX_POSTGRES_DSN="+pgtest.Empty(t)) // the doctor would see the streams of other tests
			var progress strings.Builder
			demo.Stderr = &progress
			out, err := demo.Output()
			require.NoError(t, err, "%s\n%s", &progress, out)
			require.Regexp(t, `plain: [^|]+ \| deduplicator: [^|]+ \| oncebox: 0 lost, 0 doubled\n`, progress.String())
			for _, line := range []string{
				`RESULT consumer=plain messages=100 deliveries=\d+ effects=\d+ lost=0 doubled=[1-9]\d*`,
				`RESULT consumer=deduplicator messages=100 deliveries=\d+ effects=\d+ lost=\d+ doubled=\d+`,
				`RESULT consumer=oncebox messages=100 deliveries=\d+ effects=100 lost=0 doubled=0`,
				`PUBLISHED consumer=plain events=\d+ lost=\d+ doubled=\d+ reordered=\d+`,
				`PUBLISHED consumer=oncebox events=\d+ lost=0 doubled=` + doubled + ` reordered=0`,
				`DOCTOR consumer=oncebox findings=0`,
				`messages a second: [1-9]\d+ by the plain handler, [1-9]\d+ by oncebox, [1-9]\d+ by oncebox with Batch: 100`,
			} {
				require.Regexp(t, regexp.MustCompile(`(?m)^`+line+`$`), string(out))
			}
		})
	}
}

func TestDemo_BooksBalanceOnSQS(t *testing.T) {
	t.Parallel()
	out, err := demoWith(t, "--broker", "sqs", "--messages", "30", "--workers", "2", "--kill-every", "1s").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Regexp(t, `RESULT consumer=oncebox messages=30 deliveries=\d+ effects=30 lost=0 doubled=0\n`, string(out))
	require.Contains(t, string(out), "PUBLISHED consumer=oncebox events=30 lost=0 doubled=0 reordered=0")
}

// progressing is a broker whose count of acks rises at each question.
type progressing struct {
	brokers.Broker
	done   int
	before func(done int)
}

func (p *progressing) Progress(context.Context, string) (done, total int, err error) {
	p.before(p.done)
	p.done++
	return p.done, 200, nil
}

func TestDemo_KillsUntilNearlyAllIsAcked(t *testing.T) {
	var c crew
	var shown progress
	broker := &progressing{done: 195, before: func(done int) { require.Equal(t, done >= 198, c.spared.Load(), "after %d of 200", done) }}
	require.NoError(t, c.watch(t.Context(), broker, shown.of(columnPlain)))
	require.Equal(t, "plain: 200/200 acked, 0 kills", shown.String())
}

func TestDemo_KillsPauseWhileNothingIsAcked(t *testing.T) {
	var c crew
	var shown progress
	var spared []bool
	broker := new(progressing)
	acked := []int{50, 50, 50, 51, 200}
	broker.before = func(int) {
		broker.done = acked[len(spared)] - 1
		spared = append(spared, c.spared.Load())
		c.kills.Add(killsInVain / 2)
	}
	require.NoError(t, c.watch(t.Context(), broker, shown.of(columnPlain)))
	require.Equal(t, []bool{false, false, false, true, false}, spared)
}

func TestDemo_WrongFlagsAreNamed(t *testing.T) {
	for flag, value := range map[string]string{"--store": "redis", "--broker": "mqtt", "--messages": "-1", "--duplicates": "2", "--workers": "0", "--relays": "0", "--kill-every": "-1s", "--measure": "-1s"} {
		require.ErrorContains(t, run(t.Context(), []string{flag, value}), flag+": ")
	}
	for _, store := range []string{storeMongoDB, storeSharded} {
		t.Setenv(addressVariables[store], "")
		require.ErrorContains(t, run(t.Context(), []string{"--store", store, "--broker", "sql"}), "--broker: sql")
		require.ErrorContains(t, run(t.Context(), []string{"--store", store, "--console"}), "--console: ")
		require.ErrorContains(t, run(t.Context(), []string{"--store", store}), "`make demo STORE="+store+"`")
	}
	t.Setenv("ONCEBOX_POSTGRES_DSN", "")
	require.ErrorContains(t, run(t.Context(), nil), "make demo")
}

func TestBooks_SayWhatDoesNotBalance(t *testing.T) {
	good := books{Consumer: columnOncebox, Broker: brokers.Kafka, Messages: 2, Effects: 2, Balanced: true, Cents: 10, DueCents: 10, Published: published{Events: 2}}
	require.NoError(t, good.balance())
	for name, spoil := range map[string]func(*books){
		"lost":    func(b *books) { b.Lost = 1 },
		"doubled": func(b *books) { b.Doubled = 1 },
		"effects": func(b *books) { b.Effects = 3 },
		"cents":   func(b *books) { b.Cents = 11 },
		"account": func(b *books) { b.Balanced = false },

		"events lost":      func(b *books) { b.Published.Lost = 1 },
		"events doubled":   func(b *books) { b.Published.Doubled = 1 },
		"events reordered": func(b *books) { b.Published.Reordered = 1 },
		"events":           func(b *books) { b.Published.Events = 3 },
	} {
		spoiled := good
		spoil(&spoiled)
		require.Error(t, spoiled.balance(), name)
	}
	good.Broker, good.Published = brokers.RabbitMQ, published{Events: 3, Doubled: 1}
	require.NoError(t, good.balance(), "events may come twice from a broker that knows no exactly once")
}

func TestSpeed_IsALineAndInTheJSON(t *testing.T) {
	all := []books{{Consumer: columnPlain, PerSecond: 2900}, {Consumer: columnOncebox, PerSecond: 2700, PerSecondInBatches: 11000}}
	var text, asJSON strings.Builder
	require.NoError(t, report(&text, all, false))
	require.Contains(t, text.String(), "\nmessages a second: 2900 by the plain handler, 2700 by oncebox, 11000 by oncebox with Batch: 100\n")
	require.NoError(t, report(&asJSON, all, true))
	var read []books
	require.NoError(t, json.Unmarshal([]byte(asJSON.String()), &read))
	require.Equal(t, all, read)
}

func TestSpeed_ThatCantBeMeasuredLeavesTheBooksAsTheyAre(t *testing.T) {
	all := []books{{Consumer: columnPlain}, {Consumer: columnOncebox}}
	addSpeed(t.Context(), brokers.Addresses{Postgres: "not an address"}, settings{Broker: brokers.NATS, Measure: time.Minute}, all)
	require.Equal(t, []books{{Consumer: columnPlain}, {Consumer: columnOncebox}}, all)
	var out strings.Builder
	require.NoError(t, report(&out, all, false))
	require.NotContains(t, out.String(), "a second")
}
