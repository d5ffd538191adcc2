package drawing_test

import (
	"html"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/design/drawing"
)

// names hold what Mermaid, Markdown, HTML or YAML could take for a mark.
var names = []string{
	`say "no"`, "end", "a#quot;b", "#35;", "</title><script>alert(1)</script>", "`code`", "%%{init: {}}%%", "x-->y", "a | b ] ) }", "style:#1;",
	"**bold** _soft_ key_reused", "1. one", "- one", "+ one", "חשבונית", "two\nlines", "--- c:d", `C:\n`, "&lt; & ©", "note: direction LR", "state",
}

// nasty is a drawing of these names.
func nasty(states bool) drawing.Drawing {
	d := drawing.Drawing{Title: names[4], States: states, Places: []drawing.Place{{ID: "p_0", Text: "a way in", Kind: drawing.Start}}}
	for i, name := range names {
		id := "p_" + strconv.Itoa(i+1)
		d.Places = append(d.Places, drawing.Place{ID: id, Text: name, Kind: drawing.Kind(i % 3), Right: i%2 == 1})
		d.Ways = append(d.Ways, drawing.Way{From: "p_" + strconv.Itoa(i-i%2), To: id, Label: name})
	}
	return d
}

func TestMermaid_NamesStayText(t *testing.T) {
	t.Parallel()
	for _, states := range []bool{false, true} {
		text := nasty(states).Mermaid()
		place := regexp.MustCompile(`(?m)^    (\w+)(?:\["|\{"|\(\[")(.*?)"[\])}]+$`)
		way := regexp.MustCompile(`(?m)^    (\w+|\[\*\]) -->\|"(.*)"\| \w+$`)
		if states {
			place, way = regexp.MustCompile(`(?m)^    state "(.*)" as (\w+)$`), regexp.MustCompile(`(?m)^    (\S+) --> \w+ : (.*)$`)
		}
		var places, ways []string
		for _, found := range place.FindAllStringSubmatch(text, -1) {
			if found[1] != "p_0" {
				places = append(places, found[map[bool]int{false: 2, true: 1}[states]])
			}
		}
		for _, found := range way.FindAllStringSubmatch(text, -1) {
			ways = append(ways, found[2])
		}
		require.Equal(t, places, ways)
		require.Len(t, places, len(names), "%s", text)
		for i, written := range places {
			require.NotRegexp(t, "[\"`<>{}|:;&*\\\\%\\[\\]]|#[^0-9]", strings.ReplaceAll(regexp.MustCompile(`#\d+;`).ReplaceAllString(written, ""), "#", "##"), names[i])
			require.Equal(t, strings.Join(strings.Fields(names[i]), " "), html.UnescapeString(strings.ReplaceAll(written, "#", "&#")), "%s", written)
		}
		require.NotRegexp(t, `(?i)direction\s`, text, "Mermaid takes the whole line for a setting")
		require.Contains(t, text, "key_reused", "what is no mark can be read")
	}
}

func TestSVG_NamesStayText(t *testing.T) {
	t.Parallel()
	svg := nasty(true).SVG()
	require.NotContains(t, svg, "<script")
	p := read(t, svg)
	require.Equal(t, names[4], p.title)
	var all string
	for _, one := range p.texts {
		all += one.text
	}
	for _, name := range names {
		require.Contains(t, strings.ReplaceAll(all, " ", ""), strings.Join(strings.Fields(name), ""))
	}
}

func TestSVG_FitsAPhoneAndTakesThePagesColours(t *testing.T) {
	t.Parallel()
	svg := nasty(false).SVG()
	require.Regexp(t, `^<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 360 \d+" width="360" font-family="[^"]*sans-serif" font-size="13" `, svg)
	require.NotRegexp(t, `<style|<script|href|style=`, svg)
	for _, colour := range regexp.MustCompile(`(?:fill|stroke)="([^"]+)"`).FindAllStringSubmatch(svg, -1) {
		require.Regexp(t, `^(none|var\(--[a-z]+, #[0-9a-f]+\))$`, colour[1])
	}
}
