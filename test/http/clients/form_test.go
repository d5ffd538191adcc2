package clients_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/env/programs"
)

// documentedPage is the form and the script of docs/http.md.
func documentedPage(t *testing.T) string {
	t.Helper()
	manual, err := os.ReadFile("../../../docs/http.md")
	require.NoError(t, err)
	blocks := regexp.MustCompile("(?s)```html\n(.*?)```.*?```js\n(.*?)```").FindStringSubmatch(string(manual))
	require.NotNil(t, blocks)
	require.LessOrEqual(t, strings.Count(blocks[2], "\n"), 10, "lines of JavaScript")
	return "<!doctype html>" + blocks[1] + "<script>" + blocks[2] + "</script>"
}

// openTab starts a Chromium that reaches loopback only.
func openTab(t *testing.T) context.Context {
	t.Helper()
	path, err := programs.Chromium.Find()
	require.NoError(t, err)
	browser, endBrowser := chromedp.NewExecAllocator(t.Context(), slices.Concat(chromedp.DefaultExecAllocatorOptions[:], []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"),
	})...)
	t.Cleanup(endBrowser)
	tab, endTab := chromedp.NewContext(browser)
	t.Cleanup(endTab)
	require.NoError(t, chromedp.Do(tab))
	return tab
}

// visit is a customer on the page, with a gateway between them and the shop.
type visit struct {
	t      *testing.T
	tab    context.Context //nolint:containedctx // chromedp names a tab so
	placed atomic.Int64
	// instead is the status that the gateway gives in place of the shop's answer, or cut; 0 for none.
	instead atomic.Int64
}

const cut = -1

func startVisit(tab context.Context, t *testing.T) *visit {
	t.Helper()
	v, page := &visit{t: t, tab: tab}, documentedPage(t)
	shop := guarded(t, v.place)
	shop.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, page) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := int(v.instead.Load())
		if status == 0 {
			shop.ServeHTTP(w, r)
			return
		}
		shop.ServeHTTP(httptest.NewRecorder(), r)
		if status == cut {
			panic(http.ErrAbortHandler)
		}
		http.Error(w, `gateway says {"code":"`+map[int]string{http.StatusConflict: "in_progress"}[status]+`"}`, status)
	}))
	t.Cleanup(server.Close)
	require.NoError(t, chromedp.Do(tab, chromedp.Navigate(server.URL)))
	return v
}

func (v *visit) place(w http.ResponseWriter, r *http.Request, retried <-chan struct{}) {
	switch email := r.FormValue("email"); email {
	case "mistyped":
		http.Error(w, "no address", http.StatusBadRequest)
	case "taken@example.com":
		http.Error(w, "is taken", http.StatusConflict)
	case "slow@example.com":
		<-retried
		fallthrough
	default:
		_, _ = fmt.Fprintf(w, "order %d for %s", v.placed.Add(1), email)
	}
}

// submit types an address if the page allows it, clicks, and waits until it shows an answer.
func (v *visit) submit(email string, clicks int, want string) {
	v.t.Helper()
	_, err := chromedp.Run(v.tab, chromedp.Evaluate[bool](fmt.Sprintf(`{
		const page = document.forms[0];
		if (page.email.matches(":enabled")) page.email.value = %q;
		page.result.value = "";
		for (let n = 0; n < %d; n++) page.querySelector("button").click();
		true }`, email, clicks)))
	require.NoError(v.t, err)
	var shown string
	require.EventuallyWithT(v.t, func(t *assert.CollectT) {
		shown, err = chromedp.Run(v.tab, chromedp.Evaluate[string](`document.forms[0].result.value`))
		require.NoError(t, err)
		require.NotEmpty(t, shown)
	}, 3*time.Minute, 10*time.Millisecond)
	require.Contains(v.t, shown, want)
}

func TestForm_PlacesOneOrderWithoutAReload(t *testing.T) {
	t.Parallel()
	tab := openTab(t)
	for name, play := range map[string]func(v *visit){
		"after it was corrected": func(v *visit) {
			v.submit("mistyped", 1, "no address")
			v.submit("taken@example.com", 1, "is taken")
			v.submit("ada@example.com", 1, "order 1 for ada")
			v.submit("ada@example.com", 1, "order 1 for ada")
		},
		"after a double click": func(v *visit) { v.submit("slow@example.com", 2, "order 1 for slow") },
		"after its success was lost": func(v *visit) {
			v.instead.Store(cut)
			v.submit("ada@example.com", 1, "No answer")
			for _, status := range []int64{http.StatusBadGateway, http.StatusTooManyRequests, http.StatusUnauthorized, http.StatusConflict} {
				v.instead.Store(status)
				v.submit("bob@example.com", 1, "gateway")
			}
			v.instead.Store(0)
			v.submit("bob@example.com", 1, "order 1 for ada")
		},
		"after its refusal was lost": func(v *visit) {
			v.instead.Store(cut)
			v.submit("mistyped", 1, "No answer")
			v.instead.Store(0)
			v.submit("mistyped", 1, "no address")
			v.submit("ada@example.com", 1, "order 1 for ada")
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := startVisit(tab, t)
			play(v)
			require.EqualValues(t, 1, v.placed.Load())
		})
	}
}
