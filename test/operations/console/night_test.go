package console_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/reach/loopback"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func serve(t *testing.T, pattern string, handler http.Handler) string {
	mux := http.NewServeMux()
	mux.Handle(pattern, handler)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

func proxyTo(t *testing.T, address string) http.Handler {
	to, err := url.Parse(address)
	require.NoError(t, err)
	return httputil.NewSingleHostReverseProxy(to)
}

func TestNight_ByMouseOnLoopback(t *testing.T) {
	t.Parallel()
	n := setup(t, &brokenshop.Config{})
	ctx, stop := context.WithCancel(context.Background()) // it outlives the browser
	links, ended := make(chan string, 1), make(chan error, 1)
	go func() {
		defer close(links)
		ended <- loopback.Serve(ctx, 0, n.pages, func(link string) error { links <- link; return nil })
	}()
	t.Cleanup(func() { stop(); require.NoError(t, <-ended) })
	base, token, _ := strings.Cut(<-links, "?")
	o := sitDown(t, base)
	o.open("?" + token)
	require.Equal(t, base, evaluate[string](o, "location.href"), "the token has left the address")
	n.mend(o, true)
}

func TestNight_ByKeyboardBehindAProxyThatKeepsThePath(t *testing.T) {
	t.Parallel()
	n := setup(t, &brokenshop.Config{})
	o := sitDown(t, serve(t, "/", proxyTo(t, serve(t, "/admin/oncebox/", n.pages)))+"/admin/oncebox/")
	o.keyboard = true
	n.mend(o, true)
}

// On plain HTTP under a name, a browser sends no Sec-Fetch-Site.
func TestNight_WithoutJavaScriptBehindAProxyThatStripsThePath(t *testing.T) {
	t.Parallel()
	n := setup(t, &brokenshop.Config{})
	proxy := serve(t, "/tools/", http.StripPrefix("/tools", proxyTo(t, serve(t, "/", n.pages))))
	o := sitDown(t, strings.Replace(proxy, "127.0.0.1", "ops.test", 1)+"/tools/")
	_, err := chromedp.Call(o.tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	require.NoError(t, err)
	n.mend(o, false)
}

// mend goes through the troubles, each from the first page.
func (n night) mend(o *operator, script bool) {
	t, ctx := o.t, o.t.Context()
	require.NoError(t, n.StopRelay(ctx))
	require.NoError(t, n.Send("returns", "return-2", 500))
	_, err := n.db.Pool.Exec(ctx, `UPDATE `+n.db.Schema+`.consumer SET since = now() - interval '3 hours'`)
	require.NoError(t, err)
	o.open("")
	require.Equal(t, script, evaluate[bool](o, "typeof watch === 'function'"))
	o.await("No relay is alive", true)
	o.await("Clean-up is not running", true)
	// These two are processes: the page says which to start.
	require.NoError(t, n.StartRelay(ctx))
	sweeper, err := consumer.NewSweeper(n.store, consumer.SweeperConfig{})
	require.NoError(t, err)
	_, err = sweeper.Once(ctx)
	require.NoError(t, err)
	o.await("4 things need attention", !script)

	o.open("")
	o.click("See what blocks the outbox")
	o.unfold("Retry 1 message")
	o.confirm("widened", "Retry 1 message")

	o.open("")
	o.click("Find out what happened")
	o.click("Show provider keys")
	require.Contains(t, o.reads(), n.Stripe.Books()[0].Key)
	o.unfold("I can't tell")
	o.confirm("no access", "Run it again")
	o.await("1 handled", !script)
	require.Equal(t, [2]int{2, 1}, [2]int{n.Stripe.Calls()["renewal-1"], n.Stripe.Charges()["renewal-1"]}, "two calls, one charge")

	o.open("")
	o.click("See where they stand")
	o.unfold("Retry 1 saga")
	o.confirm("printer", "Retry 1 saga")

	o.open("")
	o.click("See the causes")
	o.click("address # is not valid")
	require.Contains(t, o.reads(), "3 will run")
	o.confirm("fixed", "Redrive 3 letters")
	o.await("3 handled", !script)

	o.open("")
	o.await("1 thing needs attention 3 dead letters", true)
	require.Eventually(t, func() bool { return n.Confirmed.Load() == 1 && n.Refunded.Load() == 2 }, patience, patience/10_000)
	require.EqualValues(t, 3, n.Billed.Load())
	o.open("trail")
	for _, why := range []string{"widened", "provider keys", "no access", "printer", "fixed"} {
		require.Contains(t, o.reads(), "operator: "+why)
	}
}
