package main

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func TestDead_TheCommandOfACauseTakesWhatWasShown(t *testing.T) {
	b := setup(t)
	first := b.bury("1")
	b.bury("2")
	b.bury("3")
	out, _ := b.do(0, "dead", "causes")
	require.Contains(t, out, "3 × no such account\n")
	require.Contains(t, out, "3 will run.")
	_, line, _ := strings.Cut(out, "    oncebox ")
	command := append(strings.Fields(strings.Replace(line, `""`, "fixed", 1)), "--anyway")
	late := b.bury("4")
	b.do(0, append(command, "--limit", "1")...)
	b.do(1, "dead", "show", first)
	out, _ = b.do(0, command...)
	require.Contains(t, out, "2 redriven")
	out, _ = b.do(0, "dead", "list")
	require.Regexp(t, `^LETTER.*FORECAST\n`+late+`.* runs\n$`, out)

	for _, changed := range [][]string{{"--forecast", "DONE"}, {"--until", "2026-01-02 15:04:05Z"}, {"--forecast", "done", "--dry-run"}} {
		out, _ = b.do(3, append([]string{"dead", "drop", late, "--why", "done"}, changed...)...)
		require.Contains(t, out, "has changed since it was seen")
	}
	for _, flag := range []string{"--cause", "--forecast", "--since", "--until"} {
		_, errOut := b.do(2, "dead", "causes", flag, "yesterday")
		require.Regexp(t, flag+" (is not|must be one of) ", errOut)
	}
	b.do(2, "dead", "drop", late, "--why", "done", "--limit", "0")
}

func TestRecords_RepeatKeepsTheTimeOfTheFirstCall(t *testing.T) {
	b := setup(t)
	called, silent := b.own("1", time.Minute), b.own("2", time.Minute)
	b.call(called, "secret-key", "")
	b.settle(called, dedup.ClassIndeterminate)
	b.settle(silent, dedup.ClassIndeterminate)
	before, err := b.Calls(t.Context(), called.ClaimID)
	require.NoError(t, err)
	_, errOut := b.do(1, "records", "repeat", silent.ClaimID.String(), "--expect-version", "1", "--why", "can't tell")
	require.Contains(t, errOut, "no call with a key was noted")
	b.do(0, "records", "repeat", called.ClaimID.String(), "--expect-version", "1", "--who", "operator", "--why", "can't tell")
	after, err := b.Calls(t.Context(), called.ClaimID)
	require.NoError(t, err)
	require.Equal(t, before, after)
	out, _ := b.given("1", 0, "story", "--consumer", "billing")
	require.Regexp(t, `(?s)Begun by billing.*Called stripe: POST /charges, 1×, outcome unknown.*repeat by operator: can't tell`, out)
	b.given("3", 1, "story", "--consumer", "billing")
}

func TestTrail_HasAllChangesInPages(t *testing.T) {
	b := setup(t)
	_, err := b.db.Pool.Exec(t.Context(), strings.ReplaceAll(`
INSERT INTO oncebox.outbox_audit (at, parked, verb, who, why) SELECT now(), n, 'retry', 'script', 'fixed' FROM generate_series(1, 1200) AS n;
INSERT INTO oncebox.saga_log SELECT gen_random_uuid(), 1, now(), 0, false, 'retried', 'pay', 'RUNNING', '', who, who FROM unnest('{"",operator}'::text[]) AS who`,
		"oncebox.", pgx.Identifier{b.db.Schema}.Sanitize()+"."))
	require.NoError(t, err)
	t.Setenv(cli.OperatorVariable, "operator")
	b.do(0, "dead", "drop", b.bury("1"), "--why", "a test order")
	lease := b.own("2", time.Minute)
	b.settle(lease, dedup.ClassIndeterminate)
	require.NoError(t, b.NoteReveal(t.Context(), store.Reveal{Consumer: "billing", ClaimID: lease.ClaimID, Who: "operator", Why: "keys"}))
	require.ErrorIs(t, b.NoteReveal(t.Context(), store.Reveal{Consumer: "other", Who: "operator", Why: "keys"}), store.ErrNoConsumer)
	b.do(0, "records", "fail", lease.ClaimID.String(), "--expect-version", "1", "--why", "declined")
	verbs := func(args ...string) (verbs []string, numbers map[int]bool) {
		out, _ := b.do(0, append([]string{"trail", "--json"}, args...)...)
		var entries []struct {
			About, Verb string
			Number      int
		}
		require.NoError(t, json.Unmarshal([]byte(out), &entries))
		numbers = make(map[int]bool)
		for _, one := range entries {
			verbs, numbers[one.Number] = append(verbs, one.About+" "+one.Verb), true
		}
		return verbs, numbers
	}
	all, numbers := verbs("--limit", "5000")
	require.Equal(t, []int{1204, 1201}, []int{len(all), len(numbers)})
	require.Equal(t, []string{"record fail", "claim reveal", "letter drop", "saga retried", "outbox retry"}, all[:5])
	for count, only := range [][]string{
		{"--before", "2020-01-01T00:00:00Z"}, {"--about", "record"}, {"--claim", lease.ClaimID.String()}, {"--consumer", "billing"}, {"--who", "operator"}, {"--limit", "5"},
	} {
		found, _ := verbs(only...)
		require.ElementsMatch(t, all[:count], found, only)
	}
}
