package design_test

import (
	"bytes"
	"html"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/extension"
	renderer "github.com/yuin/goldmark/renderer/html"

	"github.com/oncebox/oncebox/cmd/internal/document"
)

// render makes HTML of Markdown, as GitHub and GitLab do.
func render(t *testing.T, markdown []byte) string {
	t.Helper()
	var page bytes.Buffer
	host := goldmark.New(goldmark.WithExtensions(extension.GFM), goldmark.WithRendererOptions(renderer.WithUnsafe()))
	require.NoError(t, host.Convert(markdown, &page))
	return page.String()
}

func TestMarkdown_WhatPeopleWroteStaysTextOnHosts(t *testing.T) {
	t.Parallel()
	tag := regexp.MustCompile(`<[^>]*>`)
	for _, text := range []string{
		"<b>a</b> & &amp; --> <!-- b", "a|b \\| c \\", "*a* _b_ **c** __d__ ~~e~~ `f` ``g``", "[a](b) ![c](d) [e]: f <https://g.h>",
		"# a", "1. a", "1) a", "- a", "+ a", "* a", "> a", "---", "===", "```", "~~~", "    a", "\ta", "| a |", ":--", "- [ ] a",
		"http://a.b/c https://d.e www.f.g h@i.j", "@a #12 !13 $a$ $`b`$ :smile: %a ~b", "a\\", "\\", "&#35; a", "a  ", "a\\*b", "עברית (a) 1",
	} {
		cell := document.Textf("%s", text)
		doc := document.Document{Sections: []document.Section{{ID: "a", Title: text, Blocks: []document.Block{
			document.Paragraph{Text: cell},
			document.List{Items: []document.Paragraph{{Text: cell}}},
			document.Table{Columns: []string{text, "b"}, Rows: []document.Row{{Cells: []document.Text{cell, document.Textf("`%s`", text)}}}},
			document.Paragraph{Text: document.Textf("**%s** `%s`%s", text, text, text)},
		}}}}
		files, err := document.Write(doc, document.Markdown, document.Single)
		require.NoError(t, err)
		_, page, _ := strings.Cut(render(t, files[0].Content), `<a id="a" name="a"></a>`)
		page = "<h2>" + page
		shown := func(element string) string {
			found := regexp.MustCompile(`(?s)<`+element+`[^>]*>(.*?)</`+element+`>`).FindAllStringSubmatch(page, -1)
			var all []string
			for _, one := range found {
				words := strings.NewReplacer("\u2068", "", "\u2069", "").Replace(html.UnescapeString(tag.ReplaceAllString(one[1], "")))
				all = append(all, strings.Join(strings.Fields(words), " "))
			}
			return strings.Join(all, "\n")
		}
		row := strings.Join(strings.Fields(text+" "+text+text), " ")
		text = strings.Join(strings.Fields(text), " ")
		require.Equal(t, "1 "+text, shown("h2"), page)
		require.Equal(t, text+"\n"+row, strings.Join(strings.Split(shown("p"), "\n")[:2], "\n"), page)
		require.Equal(t, text, shown("li"), page)
		require.Equal(t, text+"\nb", shown("th"), page)
		require.Equal(t, text+"\n"+text, shown("td"), page)
		require.NotContains(t, page, "<a href", "a host makes links of text")
	}
}

func TestMarkdown_BoldIsBoldOnHosts(t *testing.T) {
	t.Parallel()
	doc := document.Document{Lead: document.Textf("**Money:** `a`** is gone.** **So**: `b`**.** Or**not**, (**“c”**) **d**`e`**f**%s", "g")}
	files, err := document.Write(doc, document.Markdown, document.Single)
	require.NoError(t, err)
	page := strings.NewReplacer("<b>", "<strong>", "</b>", "</strong>").Replace(render(t, files[0].Content))
	require.Contains(t, page, "<p><strong>Money:</strong> <code>a</code> <strong>is gone.</strong> <strong>So</strong>: <code>b</code>. "+
		"Or<strong>not</strong>, (<strong>“c”</strong>) <strong>d</strong><code>e</code><strong>f</strong>g</p>")
}
