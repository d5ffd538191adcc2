package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// signLeased stores the contract of a leased consumer whose broker keeps messages for 4 hours.
func (b *bed) signLeased(name string, pauses bool) {
	b.t.Helper()
	var c contract.Contract
	own := c.Sign(contract.Terms{Topic: "orders", Leased: true})
	own.Pauses, own.Backlog = pauses, horizon.Backlog{Keeps: 4 * time.Hour, Limit: "the topic's compaction"}
	require.NoError(b.t, b.SaveContract(b.t.Context(), store.Contract{Consumer: name, Revision: 1, Terms: c.Encode(store.MaxContractBytes)}))
}

func (b *bed) causesInPauses() []cause {
	return []cause{
		{triage.Paused, func() {
			b.signLeased("billing", true)
			_, err := servicestate.Pause(b.t.Context(), roles.Of(b.Store), servicestate.PauseOrder{Consumer: "billing", Who: "ann", Why: "rates", Now: time.Now().Add(-time.Hour)})
			require.NoError(b.t, err)
		}, nil},
		{triage.PauseDrops, func() { b.report("billing", time.Now().Add(-90*time.Minute), store.Settings{}) }, nil},
		{triage.PauseIgnored, func() { b.report("billing", time.Now(), store.Settings{Front: "messages"}) }, nil},
		{triage.LostMessages, func() { b.look("losing", time.Now(), horizon.Standing{Gap: horizon.Gap{Count: 89}}) }, nil},
		{triage.BacklogDrops, func() { b.look("stopped", time.Now().Add(-3*time.Hour), idleWithin(4*time.Hour)) }, nil},
		{triage.PauseWindow, func() {
			b.call(b.own("waiting", time.Hour), "key", provider.Unknown)
			b.changeDeferred(`UPDATE oncebox.idempotency_store SET locked_until = now(), created_at = now() - interval '40 minutes' WHERE status = 'PROCESSING';
UPDATE oncebox.provider_key SET first_at = now() - interval '40 minutes'`)
		}, nil},
	}
}

func TestPause_HoldsOneConsumerOfAServiceUntilItIsResumedOrRetired(t *testing.T) {
	b, log := setup(t), new(transcript)
	says := func(status int, line, pattern string) string {
		t.Helper()
		out, _ := b.do(status, strings.Fields(line)...)
		require.Regexp(t, pattern, out, line)
		return out
	}
	stop := b.deploy(log, "billing:second", "auditing")
	b.order(log, "o1", "second", "auditing")
	says(0, "consumers pause billing --dry-run", "would be paused")
	says(0, "consumers resume billing --why early", "was not paused")
	says(0, "consumers pause billing --who ann --why rates", "is paused\nno limit is known")
	says(0, "consumers pause billing --why again --json", `"state":"was paused already"`)
	require.Eventually(t, func() bool { return strings.Contains(log.String(), "consumer is paused") }, patience, 10*time.Millisecond)
	b.order(log, "o2", "auditing")
	says(0, "consumers resume billing --dry-run", "would be resumed")
	require.NotContains(t, says(0, "consumers", `billing +paused`), "lifecycle")
	says(0, "top --once --every 100ms", `billing \(paused\)`)

	b.changeDeferred(`UPDATE public.watermill_orders SET created_at = now() - interval '3 days'`)
	b.sweepStreams()
	require.NotContains(t, says(cli.StatusFound, "stuck", `is paused +billing`), "retire")
	require.NotContains(t, says(0, "sweep status", `second .*paused`), "retire")
	require.NotContains(t, log.String(), "handled: billing o2")

	says(0, "consumers resume billing --who bob --why corrected", "is resumed")
	b.order(log, "o3", "second")
	require.Contains(t, log.String(), "handled: billing o2")
	says(0, "trail --json", `"verb":"resume","who":"bob","why":"corrected".*"verb":"pause","who":"ann","why":"rates"`)

	says(0, "consumers pause billing --why replaced", "is paused")
	stop()
	says(0, "consumers retire billing --why replaced", "is retired")
	says(0, "consumers", `billing +retired`)
	_, errOut := b.do(cli.StatusFailed, "consumers", "pause", "billing", "--dry-run")
	require.Contains(t, errOut, "is retired")
}

func TestPause_RefusesWhatWouldNotObey(t *testing.T) {
	b := setup(t)
	b.reportJob("nightly", store.JobReport{})
	b.openSaga("checkout", store.SagaStuck)
	b.report("routed", time.Now(), store.Settings{})
	b.signLeased("older", false)
	for _, verb := range []string{"pause", "resume"} {
		for name, says := range map[string]string{"nightly": "is a job", "checkout": "is a saga", "secret": "no such consumer", " lifecycle": "no such consumer"} { //nolint:gocritic // that is the name of a record
			_, errOut := b.do(cli.StatusWrongUse, "consumers", verb, name, "--why", "test")
			require.Contains(t, errOut, says)
			require.NotContains(t, errOut, "secret")
		}
	}
	for name, says := range map[string]string{"routed": "router of your own", "older": "would not obey"} {
		_, errOut := b.do(cli.StatusFailed, "consumers", "pause", name, "--why", "test")
		require.Contains(t, errOut, says)
	}
}

func TestPause_SaysWhenMessagesGoAndSilencesWhatItCauses(t *testing.T) {
	b := setup(t)
	b.signLeased("billing", true)
	b.report("billing", time.Now().Add(-time.Hour), store.Settings{Front: "messages", Braking: true})
	require.NoError(t, brokenshop.Lane{Consumer: "billing", Key: "failing"}.Defer(t.Context(), b.Store, 0, 0))
	b.changeDeferred(`UPDATE oncebox.inbox_deferred SET due = due - interval '2 hours', at = at - interval '2 hours'`)
	require.Len(t, shownByStuck(t, &aged{Store: b.Store}), 3)
	_, out, _ := execute(t, "", "doctor", "--schema", b.db.Schema)
	require.Contains(t, out, "deferred-unretried")

	out, _ = b.do(0, "consumers", "pause", "billing", "--why", "rates")
	require.Regexp(t, `in about (3h0m|2h59m).*the topic's compaction`, out)
	require.Equal(t, []shown{{"paused", "oncebox consumers resume --dry-run billing"}}, shownByStuck(t, &aged{Store: b.Store}))
	_, out, _ = execute(t, "", "doctor", "--schema", b.db.Schema)
	require.NotRegexp(t, "deferred-unretried|consumer-behind", out)
}

func TestPause_WarnsOfSafeToRepeatOnceARetryWaits(t *testing.T) {
	b := setup(t)
	b.signLeased("billing", true)
	b.report("billing", time.Now(), store.Settings{Recovery: "safe_to_repeat"})
	b.own("1", time.Hour)
	b.do(0, "consumers", "pause", "billing", "--why", "rates")
	out, _ := b.do(cli.StatusFound, "stuck")
	require.NotContains(t, out, "SafeToRepeat", "its handler still runs")
	b.changeDeferred(`UPDATE oncebox.idempotency_store SET locked_until = now()`)
	out, _ = b.do(cli.StatusFound, "stuck")
	require.Contains(t, out, "SafeToRepeat")
}

func TestPause_NeedsOnlyTheGrantsOfAnOperator(t *testing.T) {
	b := setup(t)
	b.signLeased("billing", true)
	operator := role(t, b.db, "operator")
	grant(t, b.db, "--role", operator, "--for", "operator")
	as(t, b.db, operator)
	b.do(0, "consumers", "pause", "billing", "--why", "rates")
	b.do(0, "consumers", "resume", "billing", "--why", "corrected")
}
