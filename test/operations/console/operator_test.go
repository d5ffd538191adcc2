package console_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/openshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/kit/browser"
)

const patience = 2 * time.Minute

// night is a shop with its console.
type night struct {
	*brokenshop.Shop
	db    *pgtest.DB
	store *postgres.Store
	pages *console.Console
}

// setup leaves the database empty without a config.
func setup(t *testing.T, config *brokenshop.Config) night {
	t.Helper()
	n := night{Shop: &brokenshop.Shop{}, db: pgtest.Migrated(t)}
	var err error
	n.store, err = postgres.New(n.db.Pool, postgres.Config{Schema: n.db.Schema})
	require.NoError(t, err)
	if config != nil {
		n.Shop, err = brokenshop.Open(t.Context(), n.store, *config)
		require.NoError(t, err)
		t.Cleanup(n.Close)
	}
	return n.withConsole(t)
}

// openShop is a typed service whose customers keep ordering. The result has only its store and its pages.
func openShop(t *testing.T) night {
	t.Helper()
	db := pgtest.Migrated(t)
	return openShopIn(t, db.PoolFor("shop", openshop.Widen), db.Schema)
}

func openShopIn(t *testing.T, pool *pgxpool.Pool, schema string) night {
	t.Helper()
	shop, err := openshop.Open(t.Context(), pool, schema)
	require.NoError(t, err)
	t.Cleanup(shop.Close)
	return night{Shop: &brokenshop.Shop{}, store: shop.Store}.withConsole(t)
}

func (n night) withConsole(t *testing.T) night {
	t.Helper()
	var err error
	n.pages, err = console.New(n.store, console.Config{
		Name: "shop", Keyers: n.Keyers, Timeout: patience,
		Who: func(*http.Request) string { return "operator" }, May: func(string, console.Action) bool { return true },
	})
	require.NoError(t, err)
	t.Cleanup(n.pages.Close)
	return n
}

// operator sits at a browser. Whatever that logs fails the test, as a violation of the content policy does, and so
// does a request for anything outside the console.
type operator struct {
	t        *testing.T
	tab      context.Context //nolint:containedctx // chromedp names a tab so
	base     string
	keyboard bool
	clicks   int

	mu     sync.Mutex
	faults []string
}

func sitDown(t *testing.T, base string) *operator {
	t.Helper()
	tab, end, err := browser.Open(context.Background(), chromedp.WindowSize(1280, 900), chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("host-resolver-rules", "MAP ops.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	require.NoError(t, err)
	tab, cancel := context.WithTimeout(tab, 5*patience)
	o := &operator{t: t, tab: tab, base: base}
	t.Cleanup(func() {
		cancel()
		end()
		require.Empty(t, o.takeFaults())
	})
	require.NoError(t, chromedp.Listen(tab, o.hear))
	_, err = chromedp.Call(tab, network.Enable, network.EnableParams{})
	require.NoError(t, err)
	return o
}

func (o *operator) hear(event any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch one := event.(type) {
	case *runtime.EventExceptionThrown:
		o.faults = append(o.faults, one.ExceptionDetails.Text)
	case *log.EventEntryAdded:
		// A busy machine changes its network, and makes handlers slow.
		if one.Entry.Level != "verbose" && !strings.Contains(one.Entry.Text, "ERR_NETWORK_CHANGED") {
			o.faults = append(o.faults, one.Entry.Text+" "+one.Entry.URL)
		}
	case *network.EventRequestWillBeSent:
		if !strings.HasPrefix(one.Request.URL, o.base) && one.Request.URL != "data:," {
			o.faults = append(o.faults, "request for "+one.Request.URL)
		}
	}
}

func (o *operator) takeFaults() (faults []string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	faults, o.faults = o.faults, nil
	return faults
}

func evaluate[T any](o *operator, expression string) T {
	o.t.Helper()
	value, err := chromedp.Run(o.tab, chromedp.Evaluate[T](expression))
	require.NoError(o.t, err, expression)
	return value
}

func (o *operator) open(address string) {
	o.t.Helper()
	require.NoError(o.t, chromedp.Do(o.tab, chromedp.Navigate(o.base+address)))
	o.clicks = 0
}

// reach scrolls or tabs to the first visible element whose text begins so, and returns what activates it.
func (o *operator) reach(selector, begins string) chromedp.Action[chromedp.Void] {
	o.t.Helper()
	element := fmt.Sprintf(`[...document.querySelectorAll(%q)].find(one => one.checkVisibility() && one.textContent.startsWith(%q))`, selector, begins)
	require.True(o.t, evaluate[bool](o, "!!"+element), "no %s %q in %s", selector, begins, o.reads())
	if !o.keyboard {
		at := evaluate[[]float64](o, `(one => { one.scrollIntoView({block: 'center'}); const at = one.getClientRects()[0]; return [at.x + at.width / 2, at.y + at.height / 2] })(`+element+`)`)
		return chromedp.MouseClickXY(at[0], at[1])
	}
	for tabs := 0; !evaluate[bool](o, "document.activeElement === "+element); tabs++ {
		require.Less(o.t, tabs, 30, "Tab does not reach %q", begins)
		require.NoError(o.t, chromedp.Do(o.tab, chromedp.KeyEvent(kb.Tab)))
	}
	require.Equal(o.t, "solid", evaluate[string](o, "getComputedStyle(document.activeElement).outlineStyle"), "the focus is to be seen")
	return chromedp.KeyEvent(kb.Enter)
}

// click follows a link or presses a button, and waits for the next page.
func (o *operator) click(begins string) {
	o.t.Helper()
	answer, err := chromedp.RunResponse(o.tab, o.reach("main a, main button", begins))
	require.NoError(o.t, err)
	require.EqualValues(o.t, http.StatusOK, answer.Status, o.reads())
	o.clicks++
}

// visit follows a link of the navigation.
func (o *operator) visit(tab string) {
	o.t.Helper()
	_, err := chromedp.RunResponse(o.tab, o.reach("nav a", tab))
	require.NoError(o.t, err)
	o.clicks++
}

// find types into the box of the header, which takes a click, and presses Enter.
func (o *operator) find(key string) {
	o.t.Helper()
	if into := o.reach("[type=search]", ""); !o.keyboard {
		require.NoError(o.t, chromedp.Do(o.tab, into))
	}
	_, err := chromedp.RunResponse(o.tab, chromedp.KeyEvent(key+"\r"))
	require.NoError(o.t, err)
	o.clicks++
}

func (o *operator) unfold(begins string) {
	o.t.Helper()
	require.NoError(o.t, chromedp.Do(o.tab, o.reach("summary", begins)))
	o.clicks++
}

// confirm gives a reason and presses a button, which is the fourth click at most since the first page.
func (o *operator) confirm(why, button string) {
	o.t.Helper()
	if into := o.reach("[name=why]", ""); !o.keyboard {
		require.NoError(o.t, chromedp.Do(o.tab, into))
	}
	require.NoError(o.t, chromedp.Do(o.tab, chromedp.KeyEvent(why)))
	o.click(button)
	require.LessOrEqual(o.t, o.clicks, 4)
}

func (o *operator) reads() string {
	return strings.Join(strings.Fields(evaluate[string](o, "document.body.innerText")), " ")
}

// await waits until the page says something: by its script, or when it is loaded again.
func (o *operator) await(says string, reload bool) {
	o.t.Helper()
	for end := time.Now().Add(patience); !strings.Contains(o.reads(), says); {
		require.True(o.t, time.Now().Before(end), "want %q in %s", says, o.reads())
		if time.Sleep(400 * time.Millisecond); reload {
			require.NoError(o.t, chromedp.Do(o.tab, chromedp.Reload()))
		}
	}
}
