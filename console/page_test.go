package console_test

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/store"
)

const markup = `<mark title='a"b'>&lt;`

func TestPages_TextStaysTextAndSecretsStayHidden(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Suffix: markup, Unknown: 2})
	drop := d.form(d.cause("no tariff"), "Drop")
	drop.Set("why", markup)
	d.press(drop, markup+": "+markup, "User", markup)

	secrets := []string{brokenshop.Address, "order-1", "renewal-1", d.Stripe.Books()[0].Key}
	var revealed []string
	for address, page := range brokenshop.Crawl(d.get) {
		require.NotContains(t, page, "<mark", address)
		require.NotContains(t, page, "ZgotmplZ", address)
		require.NotRegexp(t, `(href|src|action)="(/|http)`, page, address)
		for _, secret := range append(secrets, "return-1") {
			require.NotContains(t, page, secret, address)
		}
		for _, f := range formsOf(page) {
			if f.action == "reveal" {
				revealed = append(revealed, d.ask(http.MethodPost, f.action, f.Values).Body.String())
			}
		}
	}
	all := strings.Join(revealed, "")
	require.NotContains(t, all, "<mark")
	for _, secret := range append(secrets, brokenshop.Address+markup) {
		require.Contains(t, html.UnescapeString(all), secret)
	}
	trail, err := d.store.Trail(t.Context(), store.TrailQuery{Who: "operator"}, 100)
	require.NoError(t, err)
	require.Len(t, trail, len(revealed))

	found := d.ask(http.MethodPost, "find", url.Values{"text": {"order-1"}}).Body.String()
	require.Regexp(t, "2 results billing"+markup+" It is a dead letter .* checkout"+markup+" Saga, stuck at confirm", text(found))
	require.NotContains(t, found, "<mark")
	require.NotContains(t, found, "order-1")
	require.Contains(t, d.ask(http.MethodPost, "find", url.Values{"text": {brokenshop.Address}}).Body.String(), "No results")
	require.Equal(t, []string{"# not shown: a name has characters that are not safe to paste"}, brokenshop.Commands(d.get("list?topic=a%0Ab")))

	show := d.form(d.get(link(d.get("list"), "[0-9a-f]{8}")), "Show message")
	require.Equal(t, show.Get("from"), d.find(show.Get("id")))
	d.exec(`UPDATE oncebox.dead_letter SET payload = decode(repeat('ff', 65540), 'hex')`)
	require.Contains(t, d.ask(http.MethodPost, "reveal", show.Values).Body.String(), "… and 4 more bytes")
	d.exec(`ALTER TABLE oncebox.claim_audit ADD CHECK (false) NOT VALID`)
	d.send(show, http.StatusServiceUnavailable) // nothing is shown that the trail does not have
}

func TestPages_NextLeadsThroughAllRowsOnce(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{Letters: 51, Sagas: 51, Refunds: 26})
	count := func(address, row string) int {
		seen := make(map[string]bool)
		for address != "" {
			page := d.get(address)
			for _, one := range regexp.MustCompile(row).FindAllString(page, -1) {
				require.False(t, seen[one], one)
				seen[one] = true
			}
			address = link(page, "Next page")
		}
		return len(seen)
	}
	const id = `\?id=[0-9a-f-]{36}`
	require.Equal(t, 51, count("list?consumer=billing&class=permanent&topic=orders", id))
	require.Equal(t, 51, count(link(d.get("letters"), "address"), id))
	require.Equal(t, 51, count("sagas", id))
	require.Equal(t, 52, count("outbox", `"row">\d+<td class="tight">`))
	require.Contains(t, d.get("letters?skip=50"), "address", "past the end is the beginning")
	for _, past := range []string{"sagas?skip=100", "outbox?after=1000"} {
		require.Equal(t, http.StatusSeeOther, d.ask(http.MethodGet, past, nil).Code)
	}
	d.press(d.form(d.cause("address"), "Drop"), "51 of 51")
	require.Equal(t, 51, count(link(d.get("trail"), "51"), id))
}

func TestPages_ShowControlCharactersInsteadOfObeyingThem(t *testing.T) {
	t.Parallel()
	const odd = "\u202e\u009b\x1b\x7f"
	d := setup(t, brokenshop.Config{})
	d.exec(`UPDATE oncebox.dead_letter SET topic = topic || '` + odd + `', reason = reason || '` + odd + `'`)
	require.Contains(t, d.get("letters"), `\u202e\u009b\u001b\u007f`)
	drop := d.form(d.cause("no tariff"), "Drop")
	drop.Set("why", "done"+odd)
	d.press(drop, `done\u202e\u009b\u001b\u007f`)
	for address, page := range brokenshop.Crawl(d.get) {
		require.False(t, strings.ContainsAny(page, odd), address)
	}
}
