//go:build picture

package console_test

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func (o *operator) draw(file, scheme string, width, height int64) {
	wish := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}}
	_, err := chromedp.Call(o.tab, emulation.SetEmulatedMedia, wish)
	require.NoError(o.t, err)
	require.NoError(o.t, chromedp.Do(o.tab, chromedp.EmulateViewport(width, height)))
	evaluate[any](o, "scrollTo(0, 0); 0")
	picture, err := chromedp.Run(o.tab, chromedp.CaptureScreenshot())
	require.NoError(o.t, err)
	require.NoError(o.t, os.WriteFile(file, picture, 0o644))
}

func TestPicture(t *testing.T) {
	o := sitDown(t, serve(t, "/", setup(t, &brokenshop.Config{Letters: 365}).pages)+"/")
	o.open("letters")
	o.draw("../../../docs/console.png", "light", 1180, 770)
}

// TestGallery draws each page into the folder ONCEBOX_GALLERY, to be looked at.
func TestGallery(t *testing.T) {
	for name, config := range map[string]*brokenshop.Config{
		"empty": nil, "night": {Letters: 365, Unknown: 2, Sagas: 3, Refunds: 3}, "flood": {Letters: 1000, Unknown: 1000, Sagas: 1000, Refunds: 500},
	} {
		t.Run(name, func(t *testing.T) {
			o := sitDown(t, serve(t, "/", setup(t, config).pages)+"/")
			see := func(page string) {
				file := filepath.Join(cmp.Or(os.Getenv("ONCEBOX_GALLERY"), os.TempDir()), name+"-"+page)
				o.draw(file+"-phone.png", "dark", 390, 1200)
				o.draw(file+".png", "light", 1200, 900)
			}
			if config != nil {
				o.tour(see)
				return
			}
			for _, page := range []string{"", "letters", "unknown", "sagas", "outbox", "trail"} {
				o.open(page)
				see(cmp.Or(page, "now"))
			}
		})
	}
}
