package main

import (
	"encoding/json"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestBench_EachIntentTakesEffectOnceAndNothingIsLeft(t *testing.T) {
	b := setup(t)
	b.finish("not the bench's")
	out, _ := b.do(0, "bench", "--intents", "50", "--deliveries", "4", "--connections", "4", "--json")
	var view benchView
	require.NoError(t, json.Unmarshal([]byte(out), &view))
	require.Equal(t, 50, view.Intents)
	require.Equal(t, 200, view.Deliveries)
	require.Equal(t, 50, view.Claims.Count)
	require.Equal(t, 150, view.Duplicates.Count)
	require.EqualValues(t, 1, view.LeastEffects)
	require.EqualValues(t, 1, view.MostEffects)
	out, _ = b.do(0, "bench", "--intents", "1000000", "--deliveries", "1", "--connections", "1", "--for", "50ms")
	require.Contains(t, out, "effects per intent: 1 to 1")

	schema := pgx.Identifier{b.db.Schema}.Sanitize()
	for name, want := range map[string]int{"inbox": 1, "consumer": 1, "report": 0} {
		var rows int
		require.NoError(t, b.db.Pool.QueryRow(t.Context(), `SELECT count(*) FROM `+schema+`.`+name).Scan(&rows))
		require.Equal(t, want, rows, name)
	}
}

func TestBench_TwoAtOnceAndTooMuchAreRefused(t *testing.T) {
	b := setup(t)
	b.do(cli.StatusWrongUse, "bench", "--connections", "0")
	b.do(cli.StatusWrongUse, "bench", "--intents", "5000000", "--deliveries", "2")
	b.do(cli.StatusWrongUse, "bench", "--for", "2h")
	_, err := b.db.Pool.Exec(t.Context(), `CREATE TABLE `+pgx.Identifier{b.db.Schema, "bench_effect"}.Sanitize()+` ()`)
	require.NoError(t, err)
	_, errOut := b.do(cli.StatusFailed, "bench")
	require.Contains(t, errOut, "another bench is running")
	require.Contains(t, errOut, "DROP TABLE")
}

// UnmarshalJSON lets tests read what is printed.
func (s *seconds) UnmarshalJSON(text []byte) error { return (*cli.Age)(s).UnmarshalJSON(text) }
