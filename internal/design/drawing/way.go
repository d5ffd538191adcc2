package drawing

import "fmt"

// Sizes of arrows in pixels.
const (
	bend  = 7
	point = 6 // length of an arrow's point
	aside = 9 // between what comes to a box by the lane, and what leaves
)

// way draws a way, with its words beside it.
func (s *sheet) way(way *line) {
	from, to := way.from, way.to
	said := from.Text + " → " + to.Text
	if way.Label != "" {
		said += ": " + way.Label
	}
	s.print(`<g stroke="%[1]s" fill="%[1]s"><title>%[2]s</title>`, way.Tone.colour(), escape(said))
	defer s.print(`</g>`)
	leftEnd, rightEnd := s.leftEdge+s.leftWidth, s.rightEdge+s.rightWidth
	middle := s.leftEdge + s.leftWidth/2
	if from.Right {
		middle = s.rightEdge + s.rightWidth/2
	}
	switch {
	case !from.Right && to.Right:
		y := s.rows[way.row].middle()
		for i, line := range way.lines {
			s.words(leftEnd+7, y-4+min(i, 1)*2+i*lineHeight, "", line)
		}
		if s.passes(way) {
			s.lane(fmt.Sprintf("M%d %d", leftEnd, y), y, rightEnd, laneWidth-5, to.top+to.height-aside)
			return
		}
		s.arrow(fmt.Sprintf("M%d %dH%d", leftEnd, y, s.rightEdge-point), s.rightEdge, y, "-6 -3.5v7z")
	case from.Right && !to.Right: // the next place on the left
		y := s.rows[to.first].middle()
		s.words(middle-8, from.top+from.height+16, "end", way.Label)
		s.arrow(fmt.Sprintf("M%d %dV%dq0 %d -%[4]d %[4]dH%d", middle, from.top+from.height, y-bend, bend, leftEnd+point), leftEnd, y, "6 -3.5v7z")
	case s.passes(way) && from.Right:
		s.lane(fmt.Sprintf("M%d %d", rightEnd, from.top+aside), from.top+aside, rightEnd, laneWidth-5, to.top+to.height-aside)
	case s.passes(way):
		y := from.top + from.height/2
		s.words(s.leftEdge-6, y-5, "end", way.Label)
		s.lane(fmt.Sprintf("M%d %d", s.leftEdge, y), y, s.leftEdge, margin+2-s.leftEdge, s.rows[to.first].middle())
	case from.last < to.first:
		s.down(way, middle)
	default:
		s.up(way, middle)
	}
}

func (s *sheet) down(way *line, x int) {
	y, end := way.from.top+way.from.height, way.to.top
	if way.from.Right {
		s.words(x-8, y+15, "end", way.Label)
	} else {
		s.words(x+8, y+15, "", way.Label)
	}
	s.arrow(fmt.Sprintf("M%d %dV%d", x, y, end-point), x, end, "-3.5 -6h7z")
}

func (s *sheet) up(way *line, x int) {
	y := way.from.top
	s.words(x-8, y-8, "end", way.Label)
	if s.joins(way) {
		s.print(`<path d="M%d %dV%d" fill="none"/>`, x, y, s.rows[way.from.first-1].middle())
		return
	}
	end := way.to.top + way.to.height
	s.arrow(fmt.Sprintf("M%d %dV%d", x, y, end+point), x, end, "-3.5 6h7z")
}

// lane goes on from a start at height y beside a column, whose edge is at x, and ends there.
func (s *sheet) lane(start string, y, x, away, end int) {
	down, out := 1, 1 // or up, and to the left
	if end < y {
		down = -1
	}
	if away < 0 {
		out = -1
	}
	s.arrow(fmt.Sprintf("%sH%dq%d 0 %d %dV%dq0 %d %d %dH%d", start,
		x+away-out*bend, out*bend, out*bend, down*bend, end-down*bend, down*bend, -out*bend, down*bend, x+out*point), x, end,
		fmt.Sprintf("%d -3.5v7z", out*point))
}

// arrow draws a path, and a point whose end is at x and y.
func (s *sheet) arrow(path string, x, y int, point string) {
	s.print(`<path d="%s" fill="none"/><path d="M%d %dl%s" stroke="none"/>`, path, x, y, point)
}

func (s *sheet) words(x, y int, anchor, text string) {
	if text == "" {
		return
	}
	if anchor != "" {
		anchor = fmt.Sprintf(` text-anchor="%s"`, anchor)
	}
	s.print(`<text x="%d" y="%d"%s fill="%s" stroke="none">%s</text>`, x, y, anchor, soft, escape(text))
}
