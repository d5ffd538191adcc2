package existing_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/daemon"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// changedLines counts those that were added, and those that were removed. It ignores their indentation.
func changedLines(t *testing.T, program string) (added, removed int) {
	read := func(stage string) []string {
		text, err := os.ReadFile(filepath.Join(program, stage, "main.go"))
		require.NoError(t, err)
		return strings.Split(strings.ReplaceAll(string(text), "\t", ""), "\n")
	}
	left := read("before")
	for _, line := range read("after") {
		if at := slices.Index(left, line); at >= 0 {
			left = slices.Delete(left, at, at+1)
		} else {
			added++
		}
	}
	return added, len(left)
}

const transfers = `CREATE TABLE accounts (id text PRIMARY KEY, cents bigint); INSERT INTO accounts VALUES ('ann', 100000), ('bob', 0);
	CREATE TABLE transfers (row serial, id text, "from" text, "to" text, cents bigint)`

// adopted is a program of this folder.
type adopted struct {
	name, broker, tables, table string
	// poisonous is an amount that it can't book.
	poisonous int
}

func (a adopted) rows() string { return `SELECT count(*) FROM ` + a.table }

// build returns what starts the program as it is before or after.
func (a adopted) build(t *testing.T) func(b *bed, stage string, variables ...string) *child.Process {
	built := t.TempDir()
	require.NoError(t, child.Build(t.Context(), "-o", built+"/", "./"+a.name+"/before", "./"+a.name+"/after"))
	return func(b *bed, stage string, variables ...string) *child.Process {
		process, err := child.Start(child.Command(t.Context(), filepath.Join(built, stage), append(variables, "TOPIC="+b.topic, "DATABASE_URL="+b.dsn)...))
		require.NoError(t, err)
		t.Cleanup(func() { process.End(syscall.SIGKILL) })
		return process
	}
}

// endsTheDoubling runs the program as it was, and then as it is, with a kill. It returns the beds of both.
func (a adopted) endsTheDoubling(t *testing.T, prepare func(*bed), variables ...string) (before, after *bed) {
	start := a.build(t)
	before = setup(t, a.broker, a.tables)
	prepare(before)
	before.sendTwice(100)
	start(before, "before")
	before.drained()
	require.GreaterOrEqual(t, before.number(a.rows()), 2*orders)

	b := setup(t, a.broker, a.tables)
	prepare(b)
	b.sendTwice(a.poisonous)
	first := start(b, "after", variables...)
	b.until("it is at work", func() bool { return b.number(a.rows()) > 0 })
	first.End(syscall.SIGKILL)
	start(b, "after", variables...)
	b.drained()
	b.until("the poison is a dead letter, and nothing else waits", func() bool {
		return b.number(`SELECT count(*) FROM oncebox.dead_letter`) > 0 && b.number(a.rows()) >= orders-1
	})
	require.Equal(t, []int{orders - 1, 100 * (orders - 1)}, []int{b.number(a.rows()), b.number(`SELECT sum(cents) FROM ` + a.table)})
	require.Equal(t, 1, b.number(`SELECT count(DISTINCT claim_id) FROM oncebox.dead_letter`))
	return before, b
}

func TestAdoption_OfAConsumerChangesAtMostTwentyLinesAndEndsTheDoubling(t *testing.T) {
	t.Parallel()
	for _, program := range []adopted{{"invoices", brokers.Kafka, invoices, "invoices", -1}} {
		t.Run(program.name, func(t *testing.T) {
			t.Parallel()
			added, removed := changedLines(t, program.name)
			require.LessOrEqual(t, added+removed, 20)
			program.endsTheDoubling(t, func(*bed) {})
		})
	}
}

func TestAdoption_OfAServiceTakesAtMostThirtyNewLinesAndEndsTheDoubling(t *testing.T) {
	t.Parallel()
	for _, program := range []adopted{{"queued", brokers.RabbitMQ, invoices, "invoices", -1}, {"announced", brokers.Kafka, transfers, "transfers", 1 << 30}} {
		t.Run(program.name, func(t *testing.T) {
			t.Parallel()
			added, _ := changedLines(t, program.name)
			t.Log("new lines:", added)
			require.LessOrEqual(t, added, 30)
			port, err := daemon.FreePort(t.Context())
			require.NoError(t, err)
			listen := fmt.Sprint("127.0.0.1:", port)
			before, after := program.endsTheDoubling(t, func(b *bed) {
				require.NoError(t, migrations.UpSQL(t.Context(), b.db, migrations.Options{}))
				b.alsoMake("_booked")
			}, "LISTEN="+listen)

			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listen+"/metrics", nil)
			require.NoError(t, err)
			answer, err := http.DefaultClient.Do(request)
			require.NoError(t, err)
			defer answer.Body.Close()
			metrics, err := io.ReadAll(answer.Body)
			require.NoError(t, err)
			require.Contains(t, string(metrics), `consumer="billing"`)

			if program.broker == brokers.Kafka {
				after.published()
				was := before.partitionsOf("_booked", orders)
				delete(was, poison)
				require.Equal(t, was, after.partitionsOf("_booked", orders-1), "each event is where its readers expect it")
			}
		})
	}
}

// partitionsOf returns that of each key of a topic, once it has so many keys.
func (b *bed) partitionsOf(suffix string, keys int) map[string]int32 {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.at.Kafka), kgo.ConsumeTopics(b.topic+suffix))
	require.NoError(b.t, err)
	defer client.Close()
	ctx, cancel := context.WithTimeout(b.t.Context(), patience)
	defer cancel()
	found := make(map[string]int32)
	for len(found) < keys {
		client.PollFetches(ctx).EachRecord(func(one *kgo.Record) { found[string(one.Key)] = one.Partition })
		require.NoError(b.t, ctx.Err())
	}
	return found
}
