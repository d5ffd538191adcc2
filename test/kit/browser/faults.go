package browser

import (
	"context"
	_ "embed"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
)

// widths are those of a phone, a tablet and a laptop, in pixels.
var widths = []int64{390, 768, 1280}

//go:embed look.js
var look string

//go:embed page.js
var about string

// folder is what is known of the pages in one.
type folder struct {
	dir    string
	faults []string
	pages  map[string]page // by address
	at     string          // the page that is open
}

type page struct {
	Anchors []string `json:"anchors"`
	Links   []string `json:"links"`
	Boxes   bool     `json:"boxes"`
	Untold  []string `json:"untold"`
}

// Faults opens each page of HTML in a folder from disk, and returns what is wrong: what it says on the
// console, requests for anything but files of the folder, dead links and anchors, boxes made of letters, and
// text that is cut, overlaps or makes the page scroll sideways on a phone, a tablet or a laptop; on A4, rows
// and drawings that are cut and headings alone at the end of a sheet; for people who see little, text that is
// faint in one of the colour schemes, and what a screen reader can't tell. The context is one of [Open].
func Faults(ctx context.Context, dir string) ([]string, error) {
	dir, err := filepath.Abs(dir)
	if err == nil {
		dir, err = filepath.EvalSymlinks(dir)
	}
	if err != nil {
		return nil, err
	}
	tab, end := chromedp.NewContext(ctx)
	defer end()
	if err := chromedp.Do(tab); err != nil {
		return nil, err
	}
	f := &folder{dir: dir, pages: map[string]page{}}
	if err := chromedp.Listen(tab, f.hear); err != nil {
		return nil, err
	}
	if _, err := chromedp.Call(tab, network.Enable, network.EnableParams{}); err != nil {
		return nil, err
	}
	err = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".html" {
			return err
		}
		if err := f.visit(tab, path); err != nil {
			return fmt.Errorf("%s: %w", f.at, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(f.pages) == 0 {
		return nil, fmt.Errorf("%s has no page", dir)
	}
	f.follow()
	slices.Sort(f.faults)
	return slices.Compact(f.faults), nil
}

func (f *folder) wrong(format string, args ...any) {
	fault := strings.ReplaceAll(fmt.Sprintf(format, args...), "file://"+f.dir+"/", "")
	f.faults = append(f.faults, f.at+": "+fault)
}

// hear notes what a page says and asks for. It runs before the command that loads the page returns.
func (f *folder) hear(event any) {
	switch one := event.(type) {
	case *runtime.EventConsoleAPICalled:
		f.wrong("it writes to the console")
	case *runtime.EventExceptionThrown:
		f.wrong("on the console: %s", one.ExceptionDetails.Text)
	case *log.EventEntryAdded:
		f.wrong("on the console: %s", one.Entry.Text)
	case *network.EventRequestWillBeSent:
		if _, inside := f.file(one.Request.URL); !inside {
			f.wrong("it requests %s", one.Request.URL)
		}
	}
}

// file returns the path of an address, if that is in the folder.
func (f *folder) file(address string) (string, bool) {
	at, err := url.Parse(address)
	if err != nil || at.Scheme != "file" {
		return "", false
	}
	return at.Path, strings.HasPrefix(at.Path, f.dir+string(filepath.Separator))
}

// visit opens a page and looks at it in each width, and on paper.
func (f *folder) visit(tab context.Context, path string) error {
	f.at, _ = filepath.Rel(f.dir, path)
	address := (&url.URL{Scheme: "file", Path: path}).String()
	if err := chromedp.Do(tab, chromedp.Navigate(address)); err != nil {
		return err
	}
	found, err := chromedp.Run(tab, chromedp.Evaluate[page](about))
	if err != nil {
		return err
	}
	f.pages[path] = found
	if found.Boxes {
		f.wrong("it has boxes made of letters, in place of a drawing")
	}
	for _, fault := range found.Untold {
		f.wrong("%s", fault)
	}
	if err := f.screens(tab); err != nil {
		return err
	}
	return f.print(tab)
}

// Shown returns what is wrong with the layout and the contrast of the page that a tab shows, as [Faults] does.
func Shown(tab context.Context) ([]string, error) {
	f := &folder{at: "page"}
	err := f.screens(tab)
	return f.faults, err
}

// screens looks at the open page in each width and colour scheme.
func (f *folder) screens(tab context.Context) error {
	for _, width := range widths {
		if err := chromedp.Do(tab, chromedp.EmulateViewport(width, 900)); err != nil {
			return err
		}
		faults, err := chromedp.Run(tab, chromedp.Evaluate[[]string](look))
		if err != nil {
			return err
		}
		for _, fault := range faults {
			f.wrong("%d px wide, %s", width, fault)
		}
	}
	for _, scheme := range []string{"dark", "light"} {
		if err := f.contrast(tab, scheme); err != nil {
			return err
		}
	}
	return nil
}

// follow goes along each link. Those to other hosts are for people who are online.
func (f *folder) follow() {
	for path, from := range f.pages {
		f.at, _ = filepath.Rel(f.dir, path)
		for i, anchor := range from.Anchors {
			if slices.Contains(from.Anchors[:i], anchor) {
				f.wrong("two places have the anchor %q", anchor)
			}
		}
		for _, link := range from.Links {
			if strings.HasPrefix(link, "https://") {
				continue
			}
			address, anchor, _ := strings.Cut(link, "#")
			file, inside := f.file(address)
			if _, err := os.Stat(file); !inside || err != nil {
				f.wrong("it leads to %s, which is not there", link)
				continue
			}
			if to, is := f.pages[file]; anchor != "" && (!is || !slices.Contains(to.Anchors, anchor)) {
				f.wrong("it leads to %s, which has no such anchor", link)
			}
		}
	}
}
