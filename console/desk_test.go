package console_test

import (
	"context"
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const patience = 2 * time.Minute

// desk is a console on a shop that has had a bad night. A request's header User names who asks.
type desk struct {
	*brokenshop.Shop
	t     *testing.T
	db    *pgtest.DB
	store *hooked
	pages *console.Console
}

// hooked is a store with something before each redrive.
type hooked struct {
	*postgres.Store
	before func() error
}

func (h *hooked) Redrive(ctx context.Context, order store.RedriveOrder) (time.Duration, error) {
	if err := h.before(); err != nil {
		return 0, err
	}
	return h.Store.Redrive(ctx, order)
}

func setup(t *testing.T, night brokenshop.Config) *desk {
	t.Helper()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	shop, err := brokenshop.Open(t.Context(), st, night)
	require.NoError(t, err)
	t.Cleanup(shop.Close)
	d := &desk{Shop: shop, t: t, db: db, store: &hooked{st, func() error { return nil }}}
	d.serve()
	return d
}

// serve makes a new console. The user "all but drop" lacks that right.
func (d *desk) serve() {
	var err error
	d.pages, err = console.New(d.store, console.Config{
		Keyers: d.Keyers, Hosts: []string{"ops.test"}, Origins: []string{"http://proxy.test"}, Rate: 10_000, Timeout: 10 * patience, Logger: slog.New(slog.DiscardHandler),
		Who: func(r *http.Request) string { return r.Header.Get("User") },
		May: func(who string, action console.Action) bool {
			return who != "reader" && who != "all but "+string(action)
		},
	})
	require.NoError(d.t, err)
	d.t.Cleanup(d.pages.Close)
}

// ask takes names and values of headers.
func (d *desk) ask(method, address string, fields url.Values, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, "http://ops.test/oncebox/"+address, strings.NewReader(fields.Encode()))
	headers = append([]string{"Host", "ops.test:8080", "User", "operator", "Content-Type", "application/x-www-form-urlencoded"}, headers...)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	w := httptest.NewRecorder()
	d.pages.ServeHTTP(w, r)
	return w
}

func (d *desk) get(address string) string {
	d.t.Helper()
	d.pages.Forget()
	answer := d.ask(http.MethodGet, address, nil)
	require.Equal(d.t, http.StatusOK, answer.Code, "%s: %s", address, text(answer.Body.String()))
	return answer.Body.String()
}

// link is where the first link leads whose text begins so; empty if there is none.
func link(page, begins string) string {
	match := regexp.MustCompile(`href="([^"]*)">` + begins).FindStringSubmatch(page)
	if match == nil {
		return ""
	}
	return html.UnescapeString(match[1])
}

// cause is the page of the cause that begins so.
func (d *desk) cause(begins string) string { return d.get(link(d.get("letters"), begins)) }

var (
	tags   = regexp.MustCompile(`(<[^>]*>|\s)+`)
	forms  = regexp.MustCompile(`(?s)<form [^>]*method="post" action="([^"]*)"(.*?)</form>`)
	fields = regexp.MustCompile(`<input type="hidden" name="([^"]*)" value="([^"]*)">`)
)

func text(page string) string { return html.UnescapeString(tags.ReplaceAllString(page, " ")) }

// form is one of a page, with a reason filled in.
type form struct {
	action, text string
	url.Values
}

func formsOf(page string) (all []form) {
	for _, match := range forms.FindAllStringSubmatch(page, -1) {
		one := form{match[1], text(match[2]), url.Values{"why": {"it is fixed"}}}
		for _, field := range fields.FindAllStringSubmatch(match[2], -1) {
			one.Set(field[1], html.UnescapeString(field[2]))
		}
		all = append(all, one)
	}
	return all
}

func (d *desk) form(page, button string) form {
	d.t.Helper()
	for _, one := range formsOf(page) {
		if strings.Contains(one.text, button) {
			return one
		}
	}
	require.FailNow(d.t, "no button "+button, text(page))
	return form{}
}

// send returns where a form leads.
func (d *desk) send(f form, status int, headers ...string) string {
	d.t.Helper()
	answer := d.ask(http.MethodPost, f.action, f.Values, headers...)
	require.Equal(d.t, status, answer.Code, "%s %v: %s", f.action, headers, text(answer.Body.String()))
	return answer.Header().Get("Location")
}

// press sends a form, and waits until its result says something.
func (d *desk) press(f form, says string, headers ...string) {
	d.t.Helper()
	d.await(d.send(f, http.StatusSeeOther, headers...), says)
}

func (d *desk) await(address, says string) {
	d.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		said := text(d.get(address))
		if strings.Contains(said, says) {
			return
		}
		require.True(d.t, time.Now().Before(end), "want %q in %s", says, said)
	}
}

func (d *desk) exec(sql string) {
	d.t.Helper()
	_, err := d.db.Pool.Exec(d.t.Context(), strings.ReplaceAll(sql, "oncebox.", d.db.Schema+"."))
	require.NoError(d.t, err)
}

// rows are all that a change could touch.
func (d *desk) rows() (all string) {
	for _, table := range strings.Fields("consumer_contract dead_letter inbox inbox_deferred idempotency_store provider_key saga saga_log outbox_parked claim_audit idempotency_audit outbox_audit") {
		var rows string
		sql := `SELECT coalesce(string_agg(t::text, '' ORDER BY t::text), '') FROM ` + d.db.Schema + `.` + table + ` AS t`
		require.NoError(d.t, d.db.Pool.QueryRow(d.t.Context(), sql).Scan(&rows))
		all += rows
	}
	return all
}
