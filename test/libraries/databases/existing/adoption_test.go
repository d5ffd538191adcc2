package existing_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

// changedLines counts those that were added, and those that were removed.
func changedLines(t *testing.T, program string) (changed int) {
	read := func(stage string) []string {
		text, err := os.ReadFile(filepath.Join(program, stage, "main.go"))
		require.NoError(t, err)
		return strings.Split(string(text), "\n")
	}
	left := read("before")
	for _, line := range read("after") {
		if at := slices.Index(left, line); at >= 0 {
			left = slices.Delete(left, at, at+1)
		} else {
			changed++
		}
	}
	return changed + len(left)
}

func TestAdoption_TakesAtMostTwentyLinesAndEndsTheDoubling(t *testing.T) {
	t.Parallel()
	for program, c := range map[string]struct {
		tables, table string
		poisonous     int
	}{
		"invoices": {invoices, "invoices", -1},
		"transfers": {`CREATE TABLE accounts (id text PRIMARY KEY, cents bigint); INSERT INTO accounts VALUES ('ann', 100000), ('bob', 0);
			CREATE TABLE transfers (row serial, id text, "from" text, "to" text, cents bigint)`, "transfers", 1 << 30},
	} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			t.Log("changed lines:", changedLines(t, program))
			require.LessOrEqual(t, changedLines(t, program), 20)
			built := t.TempDir()
			require.NoError(t, child.Build(t.Context(), "-o", built+"/", "./"+program+"/before", "./"+program+"/after"))
			start := func(b *bed, stage string) *child.Process {
				process, err := child.Start(child.Command(t.Context(), filepath.Join(built, stage), "TOPIC="+b.topic, "DATABASE_URL="+b.dsn))
				require.NoError(t, err)
				t.Cleanup(func() { process.End(syscall.SIGKILL) })
				return process
			}
			rows := `SELECT count(*) FROM ` + c.table

			b := setup(t, brokers.Kafka, c.tables)
			b.sendTwice(100)
			start(b, "before")
			b.drained()
			require.GreaterOrEqual(t, b.number(rows), 2*orders)

			b = setup(t, brokers.Kafka, c.tables)
			b.sendTwice(c.poisonous)
			first := start(b, "after")
			b.until("it is at work", func() bool { return b.number(rows) > 0 })
			first.End(syscall.SIGKILL)
			start(b, "after")
			b.drained()
			require.Equal(t, []int{orders - 1, 100 * (orders - 1)}, []int{b.number(rows), b.number(`SELECT sum(cents) FROM ` + c.table)})
			require.Equal(t, 1, b.number(`SELECT count(DISTINCT claim_id) FROM oncebox.dead_letter`))
		})
	}
}
