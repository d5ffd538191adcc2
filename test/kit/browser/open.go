package browser

import (
	"context"
	"fmt"
	"slices"

	"github.com/chromedp/chromedp"

	"github.com/oncebox/oncebox/test/env/programs"
)

// Open starts a Chromium that reaches no other host, for all [Faults] with the context that it returns. more
// overrides its flags.
func Open(ctx context.Context, more ...chromedp.ExecAllocatorOption) (started context.Context, end context.CancelFunc, err error) {
	path, err := programs.Chromium.Find()
	if err != nil {
		return nil, nil, fmt.Errorf("find Chromium: %w", err)
	}
	options := slices.Concat(chromedp.DefaultExecAllocatorOptions[:], []chromedp.ExecAllocatorOption{
		chromedp.ExecPath(path), chromedp.DisableGPU, chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND"),
		// The first two are as in chromedp. The rest, its own pages and spare processes, take a third of its work.
		chromedp.Flag("disable-features", "Translate,BlinkGenPropertyTrees,SpareRendererForSitePerProcess,"+
			"PreloadTopChromeWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup,WebUIOmniboxFullPopup,InitialWebUI,WebUIReloadButton"),
	}, more)
	browser, endBrowser := chromedp.NewExecAllocator(ctx, options...)
	tab, endTab := chromedp.NewContext(browser)
	end = func() {
		endTab()
		endBrowser()
	}
	if err := chromedp.Do(tab); err != nil {
		end()
		return nil, nil, fmt.Errorf("start %s: %w", path, err)
	}
	return tab, end, nil
}
