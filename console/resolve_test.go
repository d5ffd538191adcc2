package console_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

// find is where a search leads that has one result.
func (d *desk) find(text string) string {
	d.t.Helper()
	return d.send(form{action: "find", Values: url.Values{"text": {text}}}, http.StatusSeeOther)
}

func TestResolve_SettlesRecordAndLetterByOnePress(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Unknown: 6})
	for i, one := range [][3]string{
		{"Record as done", "1 of 1 letter dropped", "It was handled"},
		{"Record as failed", "1 of 1 letter dropped", "It has failed"},
		{"Let it run", "1 handled", "It was handled"},
		{"Run it again", "1 handled", "It was handled"},
	} {
		order := fmt.Sprint("renewal-", i+1)
		f := d.form(d.get(d.find(order)), one[0])
		d.press(f, one[1])
		d.send(f, http.StatusConflict, "User", "another operator")
		require.Contains(t, d.get(d.find(order)), one[2])
		require.Equal(t, 1, d.Stripe.Charges()[order])
	}

	story, limited := d.find("renewal-5"), []string{"User", "all but drop"}
	d.press(d.form(d.ask(http.MethodGet, story, nil, limited...).Body.String(), "Record as done"), "Recorded", limited...)
	require.Contains(t, d.get(story), "will stay: already done", "without the right the letter stays")

	page := d.get("unknown")
	d.exec(`UPDATE oncebox.provider_key SET first_at = first_at - interval '2 days'`)
	d.send(d.form(page, "Run it again"), http.StatusConflict)
	require.NotContains(t, d.get("unknown"), "Run it again")
	d.exec(`UPDATE oncebox.idempotency_store SET lock_version = lock_version + 1`)
	d.send(d.form(page, "Record as done"), http.StatusConflict)
}

func TestSagasAndOutbox_OneThatHasChangedKeepsAllAsTheyAre(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Sagas: 2, Refunds: 2})
	sagas, outbox := d.get("sagas"), d.get("outbox")
	require.NotContains(t, outbox, "topic receipts", "what only waits behind another needs no repair")
	require.NotContains(t, sagas, "turn-back", "they are past their pivot")
	d.exec(`UPDATE oncebox.saga SET version = version + 1 WHERE parked_at = (SELECT max(parked_at) FROM oncebox.saga)`)
	d.exec(`UPDATE oncebox.outbox_parked SET released = true WHERE id = (SELECT max(id) FROM oncebox.outbox_parked WHERE dead_at IS NOT NULL)`)
	d.send(d.form(sagas, "Mark the step of 2"), http.StatusConflict)
	d.send(d.form(outbox, "Drop 2"), http.StatusConflict)
	require.Contains(t, d.get("trail"), "No entry matches")

	d.press(d.form(d.get("sagas"), "Mark the step of 2"), "2 of 2 sagas marked")
	d.press(d.form(d.get("outbox"), "Drop 1"), "1 of 1 message dropped")
	require.Zero(t, d.Confirmed.Load()+d.Refunded.Load())
	brokenshop.Crawl(d.get) // each link of the trail leads to a page
}

func TestResolve_FinishesManyPaymentsByOnePress(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Unknown: 5})
	stale := d.form(d.get("unknown"), "Finish 5 payments")
	d.exec(`UPDATE oncebox.provider_key SET first_at = first_at - interval '2 days' WHERE claim_id = (SELECT claim_id FROM oncebox.provider_key LIMIT 1)`)
	d.send(stale, http.StatusConflict)

	d.press(d.form(d.get("unknown"), "Finish 4 payments"), "4 handled")
	for i := range 5 {
		require.Equal(t, 1, d.Stripe.Charges()[fmt.Sprint("renewal-", i+1)])
	}
	require.Contains(t, d.get("unknown"), "A repeat with the same key is <b>not possible</b>", "the one beyond its window is left")
}
