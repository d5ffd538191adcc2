package console_test

import (
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func TestRoles_PagesWhoseRoleTheStoreLacksAreLeftOut(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{})
	whole := d.get("")
	require.NotEmpty(t, link(whole, "Sagas"))
	require.NotEmpty(t, link(whole, "Outbox"))

	var logged strings.Builder
	var err error
	d.pages, err = console.NewFor(struct{ console.Roles }{d.store}, console.Config{
		Who: func(*http.Request) string { return "ann" }, May: func(string, console.Action) bool { return true },
		Timeout: patience, Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	})
	require.NoError(t, err)
	t.Cleanup(d.pages.Close)
	require.Contains(t, logged.String(), "[store.Sagas store.Operator]")

	now := d.get("")
	require.Empty(t, link(now, "Sagas"))
	require.Empty(t, link(now, "Outbox"))
	require.NotContains(t, text(now), "alive")
	require.Contains(t, brokenshop.Commands(now), "oncebox top")
	require.Contains(t, text(d.get("consumers")), "billing")
	d.get("unknown")
	d.get("trail")

	before := d.rows()
	const id = "0b7c0b7c-0b7c-8b7c-8b7c-0b7c0b7c0b7c"
	redrive := d.form(d.cause("address"), "Redrive")
	for _, c := range []struct {
		method, address string
		fields          url.Values
		says            string
	}{
		{http.MethodGet, "sagas", nil, "lacks the role store.Sagas"},
		{http.MethodPost, "decide-saga", nil, "lacks the role store.Sagas"},
		{http.MethodGet, "deferred", nil, "lacks the role store.DeferralReader"},
		{http.MethodPost, "pause", nil, "lacks the role store.Lifecycle"},
		{http.MethodGet, "outbox", nil, "lacks the role store.Operator"},
		{http.MethodPost, "repair-outbox", nil, "lacks the role store.Operator"},
		{http.MethodPost, redrive.action, redrive.Values, "lacks the role store.Operator"},
		{http.MethodGet, "story?id=" + id, nil, "Nothing is stored under this id"},
	} {
		answer := d.ask(c.method, c.address, c.fields)
		require.Equal(t, http.StatusNotFound, answer.Code, c.address)
		require.Contains(t, text(answer.Body.String()), c.says, c.address)
	}
	require.Equal(t, before, d.rows())
	d.press(d.form(d.cause("address"), "Drop"), "dropped")
}
