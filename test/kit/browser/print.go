package browser

import (
	"context"
	_ "embed"
	"regexp"

	"github.com/chromedp/chromedp"
)

//go:embed print.js
var marks string

// places are anchors in a PDF of Chromium, with the sheet that each is on.
var places = regexp.MustCompile(`/(together[0-9]+[ab]) \[([0-9]+) 0 R`)

// print looks where the page is cut on A4.
func (f *folder) print(tab context.Context) error {
	together, err := chromedp.Run(tab, chromedp.Evaluate[map[string]string](marks))
	if err != nil {
		return err
	}
	pdf, err := chromedp.Run(tab, chromedp.PrintToPDF(chromedp.PDFPaper(chromedp.PaperA4), chromedp.PDFPrintBackground()))
	if err != nil {
		return err
	}
	sheets := map[string]string{}
	for _, found := range places.FindAllSubmatch(pdf, -1) {
		sheets[string(found[1])] = string(found[2])
	}
	for name, fault := range together {
		first, last := sheets[name+"a"], sheets[name+"b"]
		if first != last || first == "" { // what is off the sheet has no place
			f.wrong("on A4, %s", fault)
		}
	}
	return nil
}
