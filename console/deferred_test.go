package console_test

import (
	"net/http"
	"net/url"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func TestDeferred_AreGroupedByTenantAndCause(t *testing.T) {
	t.Parallel()
	d := emptyDesk(t)
	for i, tenant := range []string{"<b>acme</b>", "initech", "<b>acme</b>"} {
		one := brokenshop.Lane{Consumer: "billing", Key: strconv.Itoa(i)}.Message(0)
		one.Metadata = map[string]string{headers.Tenant: tenant, headers.Cause: "no quota"}
		_, err := d.store.Defer(t.Context(), one, time.Hour)
		require.NoError(t, err)
	}
	page := d.get("deferred")
	require.Regexp(t, `Why they wait .* no quota 2 billing \S+acme\S+ in \S+ no quota 1 billing initech in`, text(page))
	require.NotContains(t, page, "<b>acme")
}

func TestDeferred_AHeldKeyIsFoundAndRedrivenWithoutARelay(t *testing.T) {
	t.Parallel()
	d := emptyDesk(t)
	lane := brokenshop.Lane{Consumer: "billing", Key: "held"}
	letter, err := lane.Hold(t.Context(), d.store, 2)
	require.NoError(t, err)

	now := d.get("")
	require.Contains(t, text(now), "1 held key")
	require.Regexp(t, `Deferred by Messages Oldest Held keys billing 2 \S+ 1 .* when its dead letter is redriven, after 1 attempt, with 2 behind it`, text(d.get(link(now, "2 deferred messages"))))
	require.Contains(t, text(d.get(link(now, "See the letters that hold them"))), "Holds its key: 2 behind it")
	found := d.send(form{action: "find", Values: url.Values{"text": {"held-2"}}}, http.StatusSeeOther)
	require.Contains(t, text(d.get(found)), "It is deferred")
	require.Contains(t, text(d.get(found)), "its key is held by dead letter "+letter.String())
	for address, page := range brokenshop.Crawl(d.get) {
		require.NotContains(t, page, "secret", address)
	}

	page := d.get("letter?id=" + letter.String())
	require.Contains(t, text(page), "1 key held, with 2 messages behind")
	require.Contains(t, text(page), "no relay is needed")
	require.NotRegexp(t, "No relay is alive|Readers of the topic", text(page))
	d.press(d.form(page, "Redrive"), "1 of 1 letter redriven")
	require.Contains(t, text(d.get("")), "Nothing needs attention")

	d.exec(`UPDATE oncebox.inbox_deferred SET due = due - interval '6 minutes'`)
	require.Contains(t, text(d.get("")), "No process retries deferred messages")
}
