package console_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/test/kit/browser"
)

// awaitAnswer asks again from the first page until the answer matches, since the shop goes on.
func (o *operator) awaitAnswer(answer string, ask func()) {
	o.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(time.Second) {
		o.open("")
		ask()
		said := o.reads()
		if require.LessOrEqual(o.t, o.clicks, 3); regexp.MustCompile(answer).MatchString(said) {
			return
		}
		require.True(o.t, time.Now().Before(end), "want %q in %s", answer, said)
	}
}

// tourOfService asks what somebody on call would.
func (o *operator) tourOfService(see func(name string)) {
	o.awaitAnswer(`billing topic orders · OrderPlaced 1 process on \S+ Keeps up .*? [1-9][\d,]* handled \d+ duplicates? 13 failed.* Outbox 1 relay alive Keeps up 2 parked messages [1-9][\d,]* published`, func() {})
	see("now")
	o.awaitAnswer(`4 results billing OrderPlaced It was handled .* checkout Saga, completed .* payments Invoiced It was handled .*Called stripe.* shipping Invoiced It is deferred`,
		func() { o.find("17") })
	see("find")
	o.awaitAnswer(`billing OrderPlaced It is a dead letter .* Not handled by payments`, func() { o.find("23") })
	see("find-letter")
	o.awaitAnswer(`does not fit .* OrderPlaced at billing .* another kind of value`, func() { o.click("See the causes"); o.click("payload does not fit") })
	see("cause")
	o.awaitAnswer(`10 address # is not valid OrderPlaced at billing`, func() { o.visit("Letters") })
	see("letters")
	o.awaitAnswer(`daily-report .* Next run .* The run for \d+.\w+.02:30:00 has succeeded`, func() { o.visit("Jobs") })
	see("jobs")
	o.awaitAnswer(`Invoiced \S+ .* shipping in \d+m\w*, after 1 attempt`, func() { o.visit("Deferred") })
	see("deferred")
	o.awaitAnswer(`3 consumers .* Pause shipping`, func() { o.visit("Consumers") })
	see("consumers")
}

func TestOnCall_EachQuestionTakesThreeClicksAtMost(t *testing.T) {
	t.Parallel()
	address := serve(t, "/", openShop(t).pages) + "/"
	t.Run("on legible pages", func(t *testing.T) {
		o := sitDown(t, address)
		o.tourOfService(func(name string) {
			evaluate[any](o, `getSelection().selectAllChildren(document.querySelector('h1')); 0`) // the page holds still while it is measured
			faults, err := browser.Shown(o.tab)
			require.NoError(t, err)
			assert.Empty(t, append(faults, evaluate[[]string](o, untold)...), name)
		})
	})
	t.Run("by keyboard, on a phone, without JavaScript", func(t *testing.T) {
		o := sitDown(t, address)
		o.keyboard = true
		require.NoError(t, chromedp.Do(o.tab, chromedp.EmulateViewport(390, 800)))
		_, err := chromedp.Call(o.tab, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
		require.NoError(t, err)
		o.tourOfService(func(name string) {
			assert.False(t, evaluate[bool](o, "document.documentElement.scrollWidth > innerWidth"), name)
		})
	})
}

func TestRefresh_KeepsTheFocusAndSparesWhatIsBeingDecided(t *testing.T) {
	t.Parallel()
	n := setup(t, nil)
	hold := func(key string) {
		_, err := brokenshop.Lane{Consumer: "billing", Key: key}.Hold(t.Context(), n.store, 0)
		require.NoError(t, err)
	}
	hold("first")
	o := sitDown(t, serve(t, "/", n.pages)+"/")
	o.keyboard = true
	o.open("list")
	o.reach("main a", "")
	evaluate[any](o, "window.focused = document.activeElement; 0")
	hold("second")
	require.Eventually(t, func() bool { return evaluate[int](o, "document.querySelectorAll('tbody tr').length") == 2 }, patience, 200*time.Millisecond)
	require.True(t, evaluate[bool](o, "window.focused === document.activeElement"), "the page was neither loaded again nor replaced")

	o.open("letters")
	o.click("account is closed")
	o.reach("[name=why]", "")
	require.NoError(t, chromedp.Do(o.tab, chromedp.KeyEvent("it is open again")))
	evaluate[any](o, "document.activeElement.blur(); 0")
	hold("third")
	o.await("Changed:", false)
	evaluate[any](o, "refresh().then(() => window.refreshed = true); 0")
	require.Eventually(t, func() bool { return evaluate[bool](o, "!!window.refreshed") }, patience, 200*time.Millisecond)
	require.Contains(t, o.reads(), "Redrive 2 letters")
	require.Equal(t, "it is open again", evaluate[string](o, "document.querySelector('[name=why]').value"))
}
