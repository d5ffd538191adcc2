package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/test/kit/browser"
)

// tour shows each kind of page of a shop with several unknown outcomes.
func (o *operator) tour(see func(name string)) {
	first := func(page string) {
		o.open(evaluate[string](o, `document.querySelector('a[href^="`+page+`?"]').getAttribute('href')`))
	}
	o.open("")
	see("now")
	for _, way := range [][]string{{"outbox"}, {"sagas", "saga"}, {"unknown", "story"}, {"list"}, {"letters", "cause", "letter"}} {
		o.open(way[0])
		see(way[0])
		for _, page := range way[1:] {
			first(page)
			see(page)
		}
	}
	o.click("Show message")
	see("revealed")
	o.open("letters")
	first("cause")
	o.confirm("the address check is fixed", "Redrive")
	see("run")
	o.open("trail")
	see("trail")
	o.find("order-1")
	see("find")
}

// untold finds what a screen reader can't tell, and markup that a user's text has made.
const untold = `[
  ...document.querySelectorAll('mark, th:not([scope]), svg:not([aria-hidden]), h1:empty, a:empty, button:empty'),
  ...[...document.querySelectorAll('input:not([type=hidden]), select')].filter(one => !one.labels.length && !one.ariaLabel),
  ...[...document.querySelectorAll('svg')].filter(one => !one.parentElement.textContent.trim()),
].map(one => one.outerHTML)`

func TestPages_AreLegibleWithLongNamesAndMarkup(t *testing.T) {
	t.Parallel()
	n := setup(t, &brokenshop.Config{Unknown: 2, Suffix: "<mark>" + strings.Repeat("long", 12)})
	o := sitDown(t, serve(t, "/", n.pages)+"/")
	o.tour(func(name string) {
		// What is scrolled out of a long command would count as overlapping.
		evaluate[any](o, `for (const one of document.querySelectorAll('details, code')) { one.open = true; one.style.maxHeight = 'none' }; 0`)
		faults, err := browser.Shown(o.tab)
		require.NoError(t, err)
		assert.Empty(t, append(faults, evaluate[[]string](o, untold)...), name)
	})
	require.Empty(t, o.takeFaults())

	evaluate[any](o, `document.body.setAttribute('style', 'color: red'); 0`)
	require.Eventually(t, func() bool { return strings.Contains(strings.Join(o.takeFaults(), ""), "Content Security Policy") },
		patience, 10*time.Millisecond, "a violation is heard")
}

func TestPages_OfAHeldKeyAreLegible(t *testing.T) {
	t.Parallel()
	n := setup(t, nil)
	letter, err := brokenshop.Lane{Consumer: "billing<mark>" + strings.Repeat("long", 12), Key: "held"}.Hold(t.Context(), n.store, 2)
	require.NoError(t, err)
	o := sitDown(t, serve(t, "/", n.pages)+"/")
	for _, address := range []string{"", "list?holding=1", "letter?id=" + letter.String()} {
		o.open(address)
		evaluate[any](o, `for (const one of document.querySelectorAll('details, code')) { one.open = true; one.style.maxHeight = 'none' }; 0`)
		faults, err := browser.Shown(o.tab)
		require.NoError(t, err)
		assert.Empty(t, append(faults, evaluate[[]string](o, untold)...), address)
	}
}
