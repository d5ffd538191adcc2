package consumertest_test

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/consumertest"
)

// TestSurvives_SaysWhatIsWrong runs faulty handlers in a process of their own, since their tests fail, and reads
// what that has printed.
func TestSurvives_SaysWhatIsWrong(t *testing.T) {
	all := maps.Clone(faulty)
	maps.Copy(all, faultyCalls)
	maps.Copy(all, faultyServices)
	if os.Getenv("CONSUMERTEST_FAULTY") != "" {
		db := consumertest.Postgres(t, createTables)
		for name, one := range all {
			t.Run(name, func(t *testing.T) {
				consumertest.SurvivesIn(t, one.situation, func(t *testing.T) consumertest.Case {
					_, err := db.Pool.Exec(t.Context(), `TRUNCATE invoice, billed`) // quicker than another database
					require.NoError(t, err)
					c := consumertest.Case{
						Harness: consumertest.New(t, db.Store, billing(), bill),
						Message: placed("o1", 100), Changed: placed("o1", 99900), Poison: placed("o2", -1),
						Effects: db.Rows(`SELECT order_id, cents FROM invoice`),
					}
					one.change(t, db, &c)
					return c
				})
			})
		}
		return
	}
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	run := exec.CommandContext(ctx, os.Args[0], "-test.run=^"+t.Name()+"$")
	run.Env = append(os.Environ(), "CONSUMERTEST_FAULTY=1")
	printed, err := run.CombinedOutput()
	require.ErrorContains(t, err, "exit status 1")
	said := make(map[string]string)
	for _, part := range strings.Split(string(printed), "\n    --- FAIL: "+t.Name()+"/")[1:] {
		name, rest, _ := strings.Cut(part, " ")
		said[name] = rest
	}
	for name, one := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, said[strings.ReplaceAll(name, " ", "_")], one.says)
		})
	}
	if testing.Verbose() {
		t.Logf("%s", printed)
	}
}
