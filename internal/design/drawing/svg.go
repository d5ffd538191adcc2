package drawing

import (
	"encoding/xml"
	"fmt"
	"strings"
)

// SVG returns the drawing as an HTML element. It uses the page's CSS variables, such as --go, and falls back to its own
// colours and background.
func (d Drawing) SVG() string {
	l := newLayout(d)
	s := &sheet{layout: l}
	for _, way := range l.ways {
		s.way(way)
	}
	for _, one := range d.Places {
		s.box(l.boxes[one.ID])
	}
	s.notes()
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" role="img" viewBox="0 0 %[1]d %[2]d" width="%[1]d" font-family="system-ui, sans-serif" font-size="%[3]d" fill="%[4]s">
<title>%[5]s</title>
<rect width="100%%" height="100%%" fill="%[6]s"/>
%[7]s</svg>
`, pageWidth, l.bottom, fontSize, ink, escape(d.Title), paper, &s.drawn)
}

// Colours of what has no tone, with those for pages that name none.
const (
	paper = "var(--paper, #fff)"
	ink   = "var(--ink, #1b1e23)"
	soft  = "var(--soft, #5b6370)"
)

func (t Tone) colour() string {
	if t == Plain {
		return soft
	}
	return fmt.Sprintf("var(--%s, %s)", t, map[Tone]string{Go: "#1a56b0", Back: "#96590a", Good: "#1c7443", Bad: "#b3332a", Look: "#6d4bb5"}[t])
}

// sheet is what is drawn on.
type sheet struct {
	*layout
	drawn strings.Builder
}

func (s *sheet) print(format string, args ...any) { fmt.Fprintf(&s.drawn, format+"\n", args...) }

// box draws a place, with its text in the middle.
func (s *sheet) box(one *box) {
	x, wide := s.leftEdge, s.leftWidth
	if one.Right {
		x, wide = s.rightEdge, s.rightWidth
	}
	if one.Kind == Start {
		s.start(one)
		return
	}
	s.print(`<rect x="%d" y="%d" width="%d" height="%d" rx="%d" fill="%s" stroke="%s"/>`,
		x, one.top, wide, one.height, map[bool]int{false: 6, true: (lineHeight + padding) / 2}[one.Kind == End], paper, one.Tone.colour())
	y := one.top + one.height/2 - len(one.lines)*lineHeight/2 + 12
	for _, line := range one.lines {
		s.print(`<text x="%d" y="%d" text-anchor="middle">%s</text>`, x+wide/2, y, escape(line))
		y += lineHeight
	}
}

// start draws where it begins: words, or a dot.
func (s *sheet) start(one *box) {
	x, y := s.leftEdge+s.leftWidth/2, one.top+one.height
	if one.Text == "" {
		s.print(`<circle cx="%d" cy="%d" r="5" fill="%s"/>`, x, y-5, one.Tone.colour())
		return
	}
	for i, line := range one.lines {
		s.print(`<text x="%d" y="%d" text-anchor="middle" fill="%s">%s</text>`, x, y-4-(len(one.lines)-1-i)*lineHeight, soft, escape(line))
	}
}

// notes are below, one after the other.
func (s *sheet) notes() {
	if len(s.Notes) == 0 {
		return
	}
	y := s.bottom + gap
	s.print(`<path d="M%d %dH%d" stroke="%s"/>`, margin, y-gap/2, pageWidth-margin, "var(--line, #dfe2e7)")
	write := func(text, style string) {
		for _, line := range wrap(text, pageWidth-2*margin) {
			s.print(`<text x="%d" y="%d"%s>%s</text>`, margin, y+10, style, escape(line))
			y += lineHeight + 1
		}
	}
	write(s.Noted, fmt.Sprintf(` fill="%s"`, soft))
	for _, one := range s.Notes {
		y += 6
		write(one.Name, fmt.Sprintf(` fill="%s" font-weight="600"`, one.Tone.colour()))
		for _, line := range one.Lines {
			write(line, "")
		}
	}
	s.bottom = y + margin
}

func escape(text string) string {
	var b strings.Builder
	_ = xml.EscapeText(&b, []byte(text)) // a strings.Builder takes all
	return b.String()
}
