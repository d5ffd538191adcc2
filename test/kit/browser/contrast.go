package browser

import (
	"context"
	_ "embed"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

//go:embed contrast.js
var faint string

// contrast looks for text that is hard to read in a colour scheme.
func (f *folder) contrast(tab context.Context, scheme string) error {
	wish := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	if _, err := chromedp.Call(tab, emulation.SetEmulatedMedia, wish); err != nil {
		return err
	}
	faults, err := chromedp.Run(tab, chromedp.Evaluate[[]string](faint))
	for _, fault := range faults {
		f.wrong("%s, %s", scheme, fault)
	}
	return err
}
