package main

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
)

// post sends a form, and returns the status of the page that it leads to.
func (s served) post(address string, fields url.Values) int {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.base+address, strings.NewReader(fields.Encode()))
	require.NoError(s.t, err)
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := s.client.Do(request)
	require.NoError(s.t, err)
	require.NoError(s.t, answer.Body.Close())
	return answer.StatusCode
}

func TestSameRules_ASupersededPaymentIsNotRepeated(t *testing.T) {
	b := setup(t)
	lease, id := b.own("1", time.Hour), claimOn(t, "1").ID.String()
	b.call(lease, "charge-1", provider.Completed)
	require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassIndeterminate, Reason: parked.Superseded}, nil))
	s := b.console("--allow", "all")
	s.get(s.token)
	page, form := s.get("unknown"), url.Values{"why": {"can't tell"}}
	for _, field := range regexp.MustCompile(`name="(id|version|seen)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		form.Set(field[1], field[2])
	}

	_, errOut := b.do(cli.StatusFailed, "records", "repeat", id, "--expect-version", form.Get("version"), "--why", "can't tell")
	require.Contains(t, errOut, "a later version")
	form.Set("verb", "repeat")
	require.Equal(t, http.StatusConflict, s.post("resolve", form))
	require.NotContains(t, page, "Run it again")
	require.Contains(t, page, "<b>not possible</b>")
	form.Set("verb", "complete")
	require.Equal(t, http.StatusOK, s.post("resolve", form))
}

func TestSameRules_AFailureAfterASuccessfulCallIsWarnedOf(t *testing.T) {
	b := setup(t)
	lease := b.own("1", time.Hour)
	b.call(lease, "charge-1", provider.Completed)
	b.settle(lease, dedup.ClassIndeterminate)
	record, err := b.FindRecord(t.Context(), claimOn(t, "1").ID)
	require.NoError(t, err)

	require.Contains(t, pageOfConsole(t, &aged{Store: b.Store}, "unknown"), "the provider has accepted a call. As with a declined card")
	_, errOut := b.do(0, "records", "fail", record.ClaimID.String(), "--expect-version", fmt.Sprint(record.Record.LockVersion), "--dry-run")
	require.Contains(t, errOut, "1 of this record's 1 calls succeeded")
}

func TestSameRules_ReadersAreFoundBySubjectAndPattern(t *testing.T) {
	b := setup(t)
	for consumer, topics := range map[string]string{"billing": "orders.*", "mails": "orders.*", "shipping": "orders.eu", "audit": "returns\n>", "refunds": "returns"} {
		b.reads(consumer, topics)
	}
	letter := store.DeadLetter{
		Consumer: billing, ClaimID: claimOn(t, "1").ID, Class: dedup.ClassExhausted, Topic: "orders.*", MessageID: "1",
		Metadata: map[string]string{"nats_subject": "orders.eu"},
	}
	require.NoError(t, b.Quarantine(t.Context(), letter))

	page := pageOfConsole(t, &aged{Store: b.Store}, "letter?id="+idText(letter.ID()))
	require.Contains(t, page, "Also read by <b>mails, shipping</b>")
	require.Contains(t, page, "May also be read by audit.")
	out, _ := b.do(0, "dead", "redrive", idText(letter.ID()), "--dry-run")
	require.Regexp(t, `(?s)\nmails .*\nshipping .*which topics they read: audit\n`, out)
	require.NotContains(t, out, "refunds")
	out, _ = b.do(0, "dead", "redrive", idText(letter.ID()), "--to", "returns", "--dry-run")
	require.Regexp(t, `(?s)\naudit .*\nrefunds .*which topics they read: mails\n`, out)
	require.NotContains(t, out, "shipping")
}

func TestSameRules_AReaderWhoseProcessIsQuietIsNamed(t *testing.T) {
	b := setup(t)
	b.reads("shipping", "orders")
	b.changeDeferred(`UPDATE oncebox.report SET at = at - interval '1 hour', process = gen_random_uuid()`)
	b.reads("shipping", "returns")
	letter := b.bury("1")

	out, _ := b.do(0, "dead", "redrive", letter, "--dry-run")
	require.Regexp(t, `shipping +orders`, out)
	require.Contains(t, pageOfConsole(t, &aged{Store: b.Store}, "letter?id="+letter), "Also read by <b>shipping</b>")
}

func TestSameRules_AReadersUnfinishedRecordIsNotDone(t *testing.T) {
	b := setup(t)
	b.reads("mails", "orders")
	key := dedup.Key{Scope: dedup.Global, ID: "1"}
	id, err := dedup.NewClaimID("mails", key)
	require.NoError(t, err)
	claim := store.Claim{ID: id, Consumer: store.Consumer{Name: "mails", Retention: time.Hour}}
	_, _, err = b.Take(t.Context(), store.RecordClaim{Claim: claim, Key: key, Lease: time.Hour})
	require.NoError(t, err)

	out, _ := b.do(0, "dead", "redrive", b.exhaust("1", noGrant), "--dry-run")
	require.Regexp(t, `mails +orders +0 +0 +1\n`, out)
}

func TestSameRules_TheConsoleOnOneOfSeveralDatabasesShowsAllThatIsStuck(t *testing.T) {
	b := setup(t)
	b.hold(heldLane, 1)
	b.goStale()
	b.causeInGroup().begin()
	t.Setenv(cli.DatabasesVariable, "eu="+b.db.DSN+" us="+pgtest.Empty(t))
	out, _ := b.do(cli.StatusFound, "stuck", "--database", "eu", "--json")
	s := b.console("--database", "eu")
	page := s.get(s.token)
	for _, rule := range []string{"held_keys", "stale_entities", "stream_unread"} {
		require.Contains(t, out, rule)
		require.Contains(t, page, `data-rule="`+rule+`"`)
	}
	for _, command := range brokenshop.Commands(page) {
		require.Contains(t, command, "--database eu")
	}
}
