//go:build picture

package console_test

import (
	"cmp"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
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

// TestPicture lets the shop run for an hour, so that its graphs are full.
func TestPicture(t *testing.T) {
	pool, err := pgxpool.New(t.Context(), pgtest.Installed(t)+"&pool_max_conns=10")
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	address := serve(t, "/", openShopIn(t, pool, migrations.DefaultSchema).pages) + "/"
	time.Sleep(time.Hour)
	o := sitDown(t, address)
	o.open("outbox") // so that fewer troubles leave room for the graphs
	o.unfold("Retry 1 message")
	o.confirm("the column is wider now", "Retry 1 message")
	o.open("sagas")
	o.unfold("Retry 1 saga")
	o.confirm("the printer is fixed", "Retry 1 saga")
	o.open("letters")
	o.click(`type "OrderReturned"`)
	o.unfold("Drop 1 letter")
	o.confirm("it is not for billing", "Drop permanently")
	o.open("")
	o.await("3 things need attention", true) // by now, messages have stayed deferred
	o.draw("../../../docs/console.png", "light", 1280, 1000)
}

// TestGallery draws each page into the folder ONCEBOX_GALLERY, to be looked at.
func TestGallery(t *testing.T) {
	seeing := func(o *operator, name string) func(string) {
		return func(page string) {
			file := filepath.Join(cmp.Or(os.Getenv("ONCEBOX_GALLERY"), os.TempDir()), name+"-"+page)
			o.draw(file+"-phone.png", "dark", 390, 1200)
			o.draw(file+".png", "light", 1280, 900)
		}
	}
	t.Run("open", func(t *testing.T) {
		o := sitDown(t, serve(t, "/", openShop(t).pages)+"/")
		o.tourOfService(seeing(o, "open"))
	})
	for name, config := range map[string]*brokenshop.Config{
		"empty": nil, "night": {Letters: 365, Unknown: 2, Sagas: 3, Refunds: 3}, "flood": {Letters: 1000, Unknown: 1000, Sagas: 1000, Refunds: 500},
	} {
		t.Run(name, func(t *testing.T) {
			o := sitDown(t, serve(t, "/", setup(t, config).pages)+"/")
			see := seeing(o, name)
			if config != nil {
				o.tour(see)
				return
			}
			for _, page := range []string{"", "consumers", "letters", "deferred", "unknown", "sagas", "jobs", "outbox", "trail"} {
				o.open(page)
				see(cmp.Or(page, "now"))
			}
		})
	}
}
