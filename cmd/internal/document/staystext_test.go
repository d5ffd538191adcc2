package document_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

// paragraph returns how a text is written.
func paragraph(t *testing.T, text Text, format Format) string {
	t.Helper()
	doc := shop()
	doc.Sections[2].Blocks = []Block{Paragraph{Text: text}}
	page := string(write(t, doc, format, Single)[0].Content)
	begin, end := "<h2>Files</h2>\n<p>", "</p>\n</section>"
	if format == Markdown {
		begin, end = "</a>Files\n\n", "\n\n---"
	}
	_, rest, found := strings.Cut(page, begin)
	require.True(t, found)
	written, _, _ := strings.Cut(rest, end)
	return written
}

func TestWrite_WhatPeopleWroteStaysText(t *testing.T) {
	t.Parallel()
	for text, written := range map[string][2]string{
		"<script>alert(1)</script> --> & &lt;": {
			"&lt;script&gt;alert(1)&lt;/script&gt; --&gt; &amp; &amp;lt;", "&lt;script&gt;alert(1)&lt;/script&gt; --&gt; & <span>&amp;</span>lt;"},
		"a|b *c* _d_ `e` [f](g) \\": {"a|b *c* _d_ `e` [f](g) \\", "a\\|b \\*c\\* \\_d\\_ \\`e\\` \\[f\\](g) \\\\"},
		"one\r\ntwo":                {"one<br>two", "one<br>two"},
		"# one":                     {"# one", `\# one`},
		"1. one":                    {"1. one", `1\. one`},
		"- one":                     {"- one", `\- one`},
		"    four":                  {"    four", "four"},
		"@ann #12 $5 :smile: a:b":   {"@ann #12 $5 :smile: a:b", `<span>\@</span>ann <span>\#</span>12 <span>\$</span>5 <span>\:</span>smile: a:b`},
		"http://a.b www.c.d":        {"http://a.b www.c.d", `http<span>\:</span>//a.b www<span>\.</span>c.d`},
		"of חשבונית 2":              {"of <bdi>חשבונית</bdi> 2", "of \u2068חשבונית\u2069 2"},
		"a\u202Eb\u0007\x1b[1m\xff": {"ab\uFFFD\uFFFD[1m\uFFFD", "ab\uFFFD\uFFFD\\[1m\uFFFD"},
	} {
		require.Equal(t, written[0], paragraph(t, Textf("%s", text), HTML))
		require.Equal(t, written[1], paragraph(t, Textf("%s", text), Markdown))
	}
}

func TestWrite_NamesStayCode(t *testing.T) {
	t.Parallel()
	for text, written := range map[string][2]string{
		"a_b<c>":     {"<code>a_b&lt;c&gt;</code>", "`a_b<c>`"},
		"a`|`b":      {"<code>a`|`b</code>", "<code>a\\`\\|\\`b</code>"},
		"a\nb":       {"<code>a<br>b</code>", "<code>a<br>b</code>"},
		"GET /a/b/c": {"<code>GET /a/b/c</code>", "`GET /a/b/c`"},
	} {
		require.Equal(t, written[0], paragraph(t, Textf("`%s`", text), HTML))
		require.Equal(t, written[1], paragraph(t, Textf("`%s`", text), Markdown))
	}
}

func TestWrite_BoldIsMarkedByStarsBetweenWords(t *testing.T) {
	t.Parallel()
	require.Equal(t, "**Money:** `a` **is gone.** **So**: `b`. Or<b>not</b>.", paragraph(t, Textf("**Money:** `a`** is gone.** **So**: `b`**.** Or**not**."), Markdown))
}

func TestWrite_CodeKeepsItsBackticks(t *testing.T) {
	t.Parallel()
	doc := shop()
	doc.Sections[2].Blocks = []Block{Code{Language: "md", Text: "```go\na\n```\n````\n"}}
	require.Contains(t, string(write(t, doc, Markdown, Single)[0].Content), "\n`````md\n```go\na\n```\n````\n`````\n")
}
