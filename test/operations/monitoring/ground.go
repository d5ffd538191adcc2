package monitoring

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// ground is where lines are drawn.
type ground struct {
	width, height float64
	top           float64 // the value at its upper edge
	unit          string
}

// Room for the scales, in pixels.
const (
	leftScale  = 62
	underScale = 16
)

// x is where a part of the time is, from 0 to 1.
func (g ground) x(part float64) float64 { return leftScale + part*(g.width-leftScale-12) }

func (g ground) y(value float64) float64 {
	return 6 + (1-value/g.top)*(g.height-underScale-6)
}

func (g ground) grid(drawn *strings.Builder, last time.Duration) {
	const parts = 4
	for i := range parts + 1 {
		part := float64(i) / parts
		value := part * g.top
		fmt.Fprintf(drawn, `<path d="M%.1f %.1fH%.1f" stroke="#2b2e34"/><text x="%d" y="%.1f" text-anchor="end">%s</text>`,
			g.x(0), g.y(value), g.x(1), leftScale-6, g.y(value)+3, Written(value, g.unit))
		at := time.Now().Add(-last + time.Duration(part*float64(last)))
		fmt.Fprintf(drawn, `<text x="%.1f" y="%.1f" text-anchor="middle">%s</text>`, min(g.x(part), g.width-18), g.height, at.Format("15:04"))
	}
}

// draw draws a line, and fills what is under it. It has a gap where there are no values.
func (g ground) draw(drawn *strings.Builder, one line, colour string, fill float64) {
	for from := 0; from < len(one.values); from++ {
		to := from
		var over, under string
		for ; to < len(one.values) && !math.IsNaN(one.values[to]); to++ {
			x := g.x(float64(to) / points)
			over += fmt.Sprintf("L%.1f %.1f", x, g.y(one.values[to]))
			under = fmt.Sprintf("L%.1f %.1f", x, g.y(one.under[to])) + under
		}
		if to > from {
			fmt.Fprintf(drawn, `<path d="M%s" fill="none" stroke="%s" stroke-width="1.2"/>`, over[1:], colour)
			fmt.Fprintf(drawn, `<path d="M%s%sZ" fill="%s" fill-opacity="%.2f"/>`, over[1:], under, colour, fill)
		}
		from = to
	}
}
