package console_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/openshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// emptyDesk is a console on a database that nothing has used.
func emptyDesk(t *testing.T) *desk {
	t.Helper()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	d := &desk{Shop: new(brokenshop.Shop), t: t, db: db, store: &hooked{st, func() error { return nil }}}
	d.serve()
	return d
}

func TestFlows_KeepingUpIsSaidOnlyIfItIsKnown(t *testing.T) {
	t.Parallel()
	d, now := emptyDesk(t), time.Now()
	reading := func(at time.Time, unread *int64, finished time.Time) servicestate.Standing {
		return servicestate.Standing{At: at, Unread: unread, Finished: finished, Readers: []servicestate.Reader{{ID: "1", Host: "web-1", Seen: at}, {ID: "2", Host: "web-1", Seen: at}}}
	}
	soon := now.Add(time.Hour) // so that it stays current on a slow machine
	facts := map[string]servicestate.Standing{
		"idle":    reading(soon, new(int64(0)), soon),
		"behind":  reading(soon, new(int64(1200)), soon.Add(-5*time.Minute)),
		"counted": reading(soon, new(int64(7)), time.Time{}),
		"silent":  reading(now.Add(-80*time.Second), new(int64(0)), now.Add(-80*time.Second)),
		"stopped": reading(now.Add(-time.Hour), new(int64(0)), now.Add(-time.Hour)),
	}
	for name, fact := range facts {
		d.sign(name, true)
		require.NoError(t, servicestate.StandingOf(name).Save(t.Context(), roles.Of(d.store), fact, 0))
	}
	router := store.Report{Process: [16]byte{1}, Consumer: store.Consumer{Name: "router", Retention: time.Hour}, Clock: now, Settings: store.Settings{Front: "messages"}}
	require.NoError(t, d.store.ReportConsumer(t.Context(), router))
	for _, page := range []string{text(d.get("")), text(d.get("consumers"))} {
		require.Contains(t, page, "idle topic orders 2 processes on web-1 Keeps up 0 unread")
		require.Contains(t, page, "behind topic orders 2 processes on web-1 Behind by 5m0s 1,200 unread")
		require.Contains(t, page, "counted topic orders 2 processes on web-1 Lag unknown 7 unread")
		require.Regexp(t, `silent topic orders 2 processes on web-1 Its processes have gone silent last heard 1m\d+s ago`, page)
		require.Regexp(t, `stopped topic orders last read 1h\w+ ago No process reads it`, page)
		require.Regexp(t, "router [^.]* Lag unknown Nothing counted in the last hour", page)
	}
	require.Regexp(t, "Not keeping up: 3 consumers The last hour .* Outbox 0 relays alive No relay is alive", text(d.get("")))
}

func TestFlows_TheFirstPageHasThoseThatDoNotKeepUp(t *testing.T) {
	t.Parallel()
	d := emptyDesk(t)
	for i := range 20 {
		d.sign("consumer-"+strconv.Itoa(10+i), true)
	}
	var gone contract.Contract
	gone.Sign(contract.Terms{Topic: "orders"})
	gone.Retired = time.Now()
	require.NoError(t, d.store.SaveContract(t.Context(), store.Contract{Consumer: "a retired one", Revision: 1, Terms: gone.Encode(store.MaxContractBytes)}))
	require.NoError(t, servicestate.StandingOf("consumer-29").Save(t.Context(), roles.Of(d.store), servicestate.Standing{At: time.Now().Add(-time.Hour)}, 0))
	first := d.get("")
	require.Len(t, regexp.MustCompile(`<h3>consumer-`).FindAllString(first, -1), 12)
	require.Regexp(t, "consumer-29 [^.]* No process reads it", text(first))
	require.Contains(t, text(d.get(link(first, "All 20 consumers"))), "consumer-28")
}

func TestJobs_SayWhetherTheLastRunHasHappened(t *testing.T) {
	t.Parallel()
	d, night := emptyDesk(t), time.Now().Add(-6*time.Hour).Truncate(time.Second)
	ran := store.JobRun{For: night, Began: night, Ended: night.Add(time.Minute)}
	failed, missed := ran, store.JobRun{For: night, Ended: night, Failed: true}
	failed.Failed = true
	for name, last := range map[string]store.JobRun{"done": ran, "failed": failed, "missed": missed, "new": {}, "stopped" + markup: ran} {
		says := &store.JobReport{Schedule: "daily", Next: night.Add(24 * time.Hour), Last: last, Runs: 3, Failed: 1}
		switch name {
		case "new":
			says.Runs, says.Failed = 0, 0
		case "stopped" + markup:
			says.Next = night.Add(time.Hour)
		}
		report := store.Report{Process: [16]byte{1}, Consumer: store.Consumer{Name: name, Retention: time.Hour}, Clock: time.Now(), Settings: store.Settings{Job: says}}
		require.NoError(t, d.store.ReportConsumer(t.Context(), report))
	}
	d.exec(`UPDATE oncebox.report SET at = at - interval '6 hours' WHERE consumer IN (SELECT id FROM oncebox.consumer WHERE name LIKE 'stopped%')`)
	require.Contains(t, text(d.get("")), "oncebox jobs run failed --at "+night.UTC().Format(time.RFC3339), "without a time, it would run for now")
	require.NotContains(t, d.get("list"), `<option value="done"`, "a job has no messages to filter")
	require.Contains(t, d.get("trail"), `<option value="done"`)
	page := d.get(link(d.get(""), "See the jobs"))
	require.NotContains(t, page, "<mark")
	const at = `\d+.\w+.[\d:]+`
	require.Regexp(t, `5 jobs done daily Next run `+at+` The run for `+at+` has succeeded [^.]* 1 of 3 recent runs failed failed daily Next run `+at+` The run for `+at+` has failed .* jobs run failed --at `+
		`.* missed daily Next run `+at+` The run for `+at+` was missed, or could not begin .* new daily Next run `+at+` No run has ended yet stopped.* daily The run for `+at+` has not happened`, text(page))
}

func TestPages_OfAServiceHaveTheOperatorsWordsAndNoSecret(t *testing.T) {
	t.Parallel()
	d := emptyDesk(t)
	shop, err := openshop.Open(t.Context(), d.db.PoolFor("shop", openshop.Widen), d.db.Schema)
	require.NoError(t, err)
	shop.Close()
	d.exec(`UPDATE oncebox.dead_letter SET metadata = '{"name": "Secret"}' WHERE reason LIKE '%Harbour%'`)

	pages := brokenshop.Crawl(d.get)
	pages["find"] = d.ask(http.MethodPost, "find", url.Values{"text": {"8"}}).Body.String()
	require.Contains(t, text(pages["find"]), "payments Invoiced Outcome unknown")
	require.Contains(t, text(pages["list"]), "OrderReturned")
	for address, page := range pages {
		require.NotRegexp(t, "Harbour|Island|Old Mill|Secret", page, address)
		require.NotRegexp(t, `(?i)unresolved|indeterminate|invalid_key|in doubt|quarantin|buried|held up|earlier release|never handled`, text(page), address)
	}
}
