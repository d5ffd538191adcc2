package main

import (
	"encoding/json"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/repair"
	"github.com/oncebox/oncebox/store"
)

// sweep runs the program and returns what it says of claims.
func (b *bed) sweep(args ...string) repair.SweptPartView {
	b.t.Helper()
	out, _ := b.do(0, append([]string{"sweep", "--json"}, args...)...)
	var view repair.SweepView
	require.NoError(b.t, json.Unmarshal([]byte(out), &view))
	require.Len(b.t, view.Parts, len(store.SweepParts())+1, "and the published messages")
	require.Equal(b.t, store.SweepClaims, view.Parts[0].Part)
	return view.Parts[0]
}

func TestSweep_ForgetsWhatADryRunCounts(t *testing.T) {
	b := setup(t)
	b.finish("old")
	b.finish("new")
	b.shift("old", "-100 days")
	out, _ := b.do(0, "sweep", "status")
	require.Contains(t, out, "never")

	require.Equal(t, repair.SweptPartView{Part: store.SweepClaims, Removed: 1, Result: "done"}, b.sweep("--dry-run"))
	require.Equal(t, repair.SweptPartView{Part: store.SweepClaims, Removed: 1, Result: "done"}, b.sweep())
	require.Equal(t, repair.SweptPartView{Part: store.SweepClaims, Removed: 0, Result: "done"}, b.sweep("--dry-run"))
	out, _ = b.do(0, "sweep")
	require.Contains(t, out, "FORGOTTEN")
	require.Regexp(t, `\nremains .* old counts and reports\n`, out)

	out, _ = b.do(0, "sweep", "status", "--json")
	var views []cli.SweepStateView
	require.NoError(t, json.Unmarshal([]byte(out), &views))
	require.Len(t, views, len(store.SweepParts()))
	require.NotZero(t, views[0].DoneAt)
	require.EqualValues(t, 1, views[0].Removed)
}

// shift moves the claim of a key, and the beginning of its consumer, as if that had been earlier.
func (b *bed) shift(key, by string) {
	b.t.Helper()
	schema := pgx.Identifier{b.db.Schema}.Sanitize()
	for _, sql := range []string{
		`UPDATE ` + schema + `.inbox SET at = at + $1::interval WHERE claim_id = $2`,
		`UPDATE ` + schema + `.consumer SET since = since + $1::interval WHERE $2 <> ''`,
	} {
		changed, err := b.db.Pool.Exec(b.t.Context(), sql, by, claimOn(b.t, key).ID.String())
		require.NoError(b.t, err)
		require.EqualValues(b.t, 1, changed.RowsAffected())
	}
}

func TestSweep_WrongLengthsAreRefused(t *testing.T) {
	b := setup(t)
	b.do(cli.StatusWrongUse, "sweep", "--outage", "-1h")
	b.do(cli.StatusWrongUse, "sweep", "--budget", "0")
	b.do(cli.StatusWrongUse, "sweep", "--budget", "soon")
}

func TestSweep_DropsLettersAndTheTrailOnlyWhenAskedTo(t *testing.T) {
	b := setup(t)
	b.bury("old")
	b.do(0, "claims", "forget", b.finish("forgotten").String(), "--why", "test")
	b.changeDeferred(`UPDATE oncebox.dead_letter SET last_at = last_at - interval '400 days'; UPDATE oncebox.claim_audit SET at = at - interval '400 days'`)
	young := b.bury("young")
	b.actAs(store.UseSweeper, store.UseReader)
	out, _ := b.do(0, "sweep")
	require.NotContains(t, out, "letters")
	_, errOut := b.do(cli.StatusFailed, "sweep", "--letters", "720h")
	require.Contains(t, errOut, "--for eraser")

	t.Setenv("PGOPTIONS", "")
	b.actAs(store.UseEraser, store.UseSweeper)
	out, _ = b.do(0, "sweep", "--letters", "720h", "--audit", "8760h")
	require.Regexp(t, `(?s)\nletters +1 +done.*\naudit +1 +done`, out)
	letters, err := b.ListLetters(t.Context(), store.LetterQuery{}, 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Equal(t, young, idText(letters[0].ID))
}
