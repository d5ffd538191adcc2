package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

func TestRecords_OneWithAnUnknownOutcomeIsResolvedAsItWasSeen(t *testing.T) {
	b := setup(t)
	for verb, state := range map[string]string{"complete": "completed", "fail": "failed", "release": "waiting"} {
		lease := b.own(verb, time.Hour)
		b.call(lease, "secret-"+verb, provider.Unknown)
		b.settle(lease, dedup.ClassIndeterminate)
		id := lease.ClaimID.String()
		out, _ := b.do(0, "records", "list")
		require.Contains(t, out, id)
		out, _ = b.do(0, "records", "show", id)
		require.Regexp(t, `state +unknown`, out)
		require.Regexp(t, `version +1`, out)
		require.Regexp(t, `stripe +charge +POST /charges +1 +unknown +1 +\S+ +`+referenceOf(t, verb), out)

		_, errOut := b.do(cli.StatusWrongUse, "records", verb, id, "--why", "x")
		require.Contains(t, errOut, "--expect-version")
		_, errOut = b.do(cli.StatusFailed, "records", verb, id, "--expect-version", "7", "--why", "x")
		require.Contains(t, errOut, "at version 1, not 7")
		out, _ = b.do(0, "records", verb, id, "--expect-version", "1", "--dry-run")
		require.Contains(t, out, "has an unknown outcome; "+verb+" would change that")
		out, _ = b.do(0, "records", verb, id, "--expect-version", "1", "--why", "asked the bank")
		require.Contains(t, out, state)
		_, errOut = b.do(cli.StatusFailed, "records", verb, id, "--expect-version", "2", "--why", "x")
		require.Contains(t, errOut, map[string]string{"release": "waits for its next delivery"}[verb])
	}
	out, _ := b.do(0, "records", "list")
	require.Equal(t, "none\n", out)
	entries, err := b.Resolutions(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, entries, 3)
	require.Equal(t, "asked the bank", entries[0].Why)
}

func TestRecords_AReleaseSaysWhatBecomesOfCallsThatHaveSucceeded(t *testing.T) {
	b := setup(t)
	for second, want := range map[provider.Outcome]string{provider.Completed: "2 of this record's 2 calls succeeded", provider.Unknown: "none of those took effect", provider.Rejected: "1 of this record's 2 calls succeeded"} {
		lease := b.own(string(second), time.Hour)
		b.call(lease, "secret", provider.Completed)
		shipping := provider.Call{Provider: "stripe", Step: "shipping", Operation: "POST /charges", Key: "other"}
		_, err := b.OpenCall(t.Context(), lease, shipping)
		require.NoError(t, err)
		require.NoError(t, b.CloseCall(t.Context(), lease, shipping, second))
		b.settle(lease, dedup.ClassIndeterminate)
		for _, flag := range []string{"--dry-run", "--why=asked the bank"} {
			_, errOut := b.do(0, "records", "release", lease.ClaimID.String(), "--expect-version", "1", flag)
			require.Contains(t, errOut, want)
		}
	}
}

func TestRecords_OneWhoseOwnerLivesIsLeftAlone(t *testing.T) {
	b := setup(t)
	id := b.own("1", time.Hour).ClaimID.String()
	_, errOut := b.do(cli.StatusFailed, "records", "release", id, "--expect-version", "1", "--why", "x")
	require.Regexp(t, `is running: its lease lasts until \S+, for (1h0m0s|59m\d+s) more`, errOut)
	out, _ := b.do(0, "records", "list", "--status", "processing", "--consumer", "billing")
	require.Contains(t, out, "running")
	_, errOut = b.do(cli.StatusWrongUse, "records", "list", "--status", "lost")
	require.Contains(t, errOut, "--status")
}

func TestRecords_OneThatIsTriedAgainShowsWhyItHasFailed(t *testing.T) {
	b := setup(t)
	lease := b.own("1", time.Hour)
	require.NoError(t, b.ReleaseRecord(t.Context(), lease, store.Release{Repeatable: true, Reason: "no mailbox ann@example.com"}))
	out, _ := b.do(0, "records", "show", lease.ClaimID.String())
	require.Regexp(t, `reason +no mailbox #\n`, out)
	out, _ = b.do(0, "records", "show", lease.ClaimID.String(), "--json")
	require.NotContains(t, out, "ann@")
	out, _ = b.do(0, "records", "show", lease.ClaimID.String(), "--provider-keys")
	require.Regexp(t, `reason +no mailbox ann@example.com\n`, out)
}

func TestRecords_KeysOfProvidersAreShownOnlyWhenThatIsAskedFor(t *testing.T) {
	b := setup(t)
	lease := b.own("1", time.Hour)
	b.call(lease, "secret-1", provider.Completed)
	b.do(0, "records", "show", lease.ClaimID.String(), "--json")
	status, out, errOut := execute(t, "", "records", "show", lease.ClaimID.String(), "--provider-keys", "--schema", b.db.Schema)
	require.Zero(t, status)
	require.Contains(t, errOut, "keep them to yourself")
	require.Contains(t, out, "secret-1")
}

func TestRecords_EachPathPointsToTheOther(t *testing.T) {
	b := setup(t)
	claim, record := b.finish("1").String(), b.own("2", time.Hour).ClaimID.String()
	_, errOut := b.do(cli.StatusFailed, "records", "show", claim)
	require.Contains(t, errOut, "oncebox claims show "+claim)
	_, errOut = b.do(cli.StatusFailed, "claims", "show", record)
	require.Contains(t, errOut, "oncebox records show "+record)
}
