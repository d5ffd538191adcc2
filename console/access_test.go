package console_test

import (
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func TestAccess_EveryChangeIsRefusedToReadersAndForeigners(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{})
	d.sign("mailer", true)
	held := make(chan struct{})
	release := sync.OnceFunc(func() { close(held) })
	defer release()
	d.store.before = func() error { <-held; return nil }
	going := d.send(d.form(d.cause("address"), "Redrive 3"), http.StatusSeeOther) // so that a page has Stop
	readOnly, err := console.New(d.store, console.Config{})
	require.NoError(t, err)

	before, tried := d.rows(), make(map[string]bool)
	for address, page := range brokenshop.Crawl(d.get) {
		read := d.ask(http.MethodGet, address, nil, "User", "reader")
		require.Equal(t, http.StatusOK, read.Code)
		require.Len(t, formsOf(read.Body.String()), 1, "%s: a reader has only the search", address)
		require.Equal(t, http.StatusForbidden, d.ask(http.MethodGet, address, nil, "Host", "other.test").Code)
		for _, f := range formsOf(page) {
			if tried[f.action] = true; f.action == "find" {
				continue
			}
			f.Set("confirm", "payments")
			for _, headers := range [][]string{
				{"User", "reader"}, {"User", ""}, {"User", strings.Repeat("x", 256)}, {"User", "all but " + strings.Replace(f.action, "stop", "redrive", 1)},
				{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "http://other.test"}, {"Origin", "null"},
				{"Host", "other.test", "Origin", "http://other.test", "Sec-Fetch-Site", "same-origin"},
			} {
				d.send(f, http.StatusForbidden, headers...)
			}
			(&desk{t: t, pages: readOnly}).send(f, http.StatusForbidden)
			require.Equal(t, http.StatusMethodNotAllowed, d.ask(http.MethodGet, f.action+"?"+f.Encode(), nil).Code)
			for _, why := range []string{"", "  ", strings.Repeat("é", 128), "\x00"} {
				if f.Set("why", why); f.action != "stop" && f.action != "reveal" {
					d.send(f, http.StatusBadRequest)
				}
			}
		}
	}
	require.ElementsMatch(t, console.Posts(), slices.Collect(maps.Keys(tried)))
	require.Equal(t, before, d.rows())
	release()
	d.await(going, "3 of 3 letters redriven")
	d.press(d.form(d.get("outbox"), "Skip"), "1 of 1 message skipped", "Origin", "http://proxy.test")
}

func TestAccess_BadInputIsRefusedBeforeTheStoreIsAsked(t *testing.T) {
	t.Parallel()
	d := &desk{t: t, Shop: &brokenshop.Shop{}, store: &hooked{}}
	d.serve()
	for _, address := range []string{
		"letter", "story?id=secret", "saga?id=00000000-0000-0000-0000-000000000000", "list?class=secret", "list?before=secret", "list?topic=%00", "list?topic=%ff",
		"letters?skip=-1", "unknown?skip=secret", "sagas?skip=10001", "outbox?after=99999999999999999999", "trail?about=secret", "trail?who=%zz",
	} {
		answer := d.ask(http.MethodGet, address, nil)
		require.Equal(t, http.StatusBadRequest, answer.Code, address)
		require.NotContains(t, answer.Body.String(), "secret")
	}
	require.Equal(t, http.StatusNotFound, d.ask(http.MethodGet, "frame.html", nil).Code)
	require.Equal(t, http.StatusNotFound, d.ask(http.MethodGet, "run?id=1", nil).Code)
	d.send(form{action: "find", Values: url.Values{"text": {strings.Repeat("x", 32<<10)}}}, http.StatusRequestEntityTooLarge)
	for _, action := range console.Actions() {
		answer := d.ask(http.MethodPost, string(action), url.Values{"why": {"fixed"}, "from": {"//other.test"}})
		require.Equal(t, http.StatusBadRequest, answer.Code, action)
		require.NotContains(t, answer.Body.String(), "other.test")
	}
}

func TestNew_NamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	_, err := console.New(nil, console.Config{
		May: func(string, console.Action) bool { return true }, Rate: 10_001, Timeout: -1,
		Keyers: map[string]consumer.Keyer{"billing": nil}, Hosts: []string{"ops.test:80"}, Origins: []string{"ops.test"},
	})
	for _, field := range []string{"store", "Who", "Rate", "Timeout", "Keyers", "Hosts", "Origins"} {
		require.ErrorContains(t, err, field)
	}
}
