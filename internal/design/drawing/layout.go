package drawing

import "slices"

// layout is where everything is.
type layout struct {
	Drawing
	boxes map[string]*box
	rows  []row
	ways  []*line

	// leftEdge and rightEdge are where the columns begin.
	leftEdge, leftWidth, rightEdge, rightWidth int
	bottom                                     int
}

// box is a place, from its first row to its last.
type box struct {
	Place
	lines       []string
	placed      bool
	first, last int
	top, height int
}

// row is one thing in the right column, with what leads to it.
type row struct {
	right       *box
	passes      *line // in place of a box: the way goes on to the lane
	top, height int
}

// line is a way as it is drawn.
type line struct {
	Way
	from, to *box
	row      int // of its arrow, if that leads from the left to the right
	lines    []string
}

// Sizes in pixels.
const (
	pageWidth = 360
	margin    = 3
	laneWidth = 17 // beside a column
	gap       = 23 // between rows; the words of an arrow fit in
	padding   = 14 // of a box above and below its text, together
	sides     = 16 // of an arrow's words, both
)

func newLayout(d Drawing) *layout {
	l := &layout{Drawing: d, boxes: make(map[string]*box)}
	for _, one := range d.Places {
		l.boxes[one.ID] = &box{Place: one}
	}
	for _, one := range d.Ways {
		l.ways = append(l.ways, &line{Way: one, from: l.boxes[one.From], to: l.boxes[one.To]})
	}
	for _, one := range d.Places {
		if !one.Right {
			l.arrange(l.boxes[one.ID])
		}
	}
	l.widen()
	l.stack()
	return l
}

// arrange gives a place on the left its rows: one for each way to the right.
func (l *layout) arrange(from *box) {
	from.first = len(l.rows)
	for _, way := range l.ways {
		if way.from != from || !way.to.Right {
			continue
		}
		way.row = len(l.rows)
		switch to := way.to; {
		case !to.placed:
			l.put(to)
		case to.last == way.row-1:
			to.last++
			l.rows = append(l.rows, row{right: to})
		default:
			l.rows = append(l.rows, row{passes: way})
		}
	}
	if len(l.rows) == from.first {
		l.rows = append(l.rows, row{})
	}
	from.placed, from.last = true, len(l.rows)-1
}

// put gives a place on the right the next row, and the one after that to what only it leads to.
func (l *layout) put(one *box) {
	one.placed, one.first, one.last = true, len(l.rows), len(l.rows)
	l.rows = append(l.rows, row{right: one})
	for _, way := range l.ways {
		awaited := slices.ContainsFunc(l.ways, func(w *line) bool { return w.to == way.to && !w.from.Right })
		if way.from == one && way.to.Right && !way.to.placed && !awaited {
			l.put(way.to)
		}
	}
}

// passes reports whether a way runs beside its column, since something is in between.
func (l *layout) passes(way *line) bool {
	switch {
	case way.from.Right != way.to.Right:
		return !way.from.Right && l.rows[way.row].passes == way
	case way.from.last < way.to.first:
		return way.from.last+1 != way.to.first
	}
	return way.to.last+1 != way.from.first && !l.joins(way)
}

// joins reports whether a way ends above, where another passes to the same place.
func (l *layout) joins(way *line) bool {
	if !way.from.Right || way.from.first == 0 {
		return false
	}
	above := l.rows[way.from.first-1].passes
	return above != nil && above.to == way.to
}

// widen shares the width between words at arrows and boxes.
func (l *layout) widen() {
	end := pageWidth - margin
	l.leftEdge = margin
	for _, way := range l.ways {
		switch {
		case !l.passes(way):
		case way.to.Right:
			end = pageWidth - margin - laneWidth
		default: // its words are beside the lane
			l.leftEdge = max(l.leftEdge, margin+int(width(way.Label))+laneWidth)
		}
	}
	var leftLeast, rightLeast int
	for _, one := range l.boxes {
		wide, least := &l.leftWidth, &leftLeast
		if one.Right {
			wide, least = &l.rightWidth, &rightLeast
		}
		if one.Kind != Start {
			*wide = max(*wide, min(int(width(one.Text))+11, 130))
			*least = max(*least, min(longest(one.Text)+11, 120))
		}
	}
	room := end - l.leftEdge - l.leftWidth - sides - l.rightWidth
	words := l.words(130)
	if words > room { // two short lines take no more height than one, and boxes would
		words = l.words(75)
	}
	for over := words - room; over > 0; over-- {
		switch left, right := l.leftWidth-leftLeast, l.rightWidth-rightLeast; {
		case left > right:
			l.leftWidth--
		case right > 0:
			l.rightWidth--
		}
	}
	l.rightEdge = end - l.rightWidth
	for _, way := range l.ways {
		way.lines = wrap(way.Label, float64(l.rightEdge-l.leftEdge-l.leftWidth-sides), ", ")
	}
}

// words is how wide those at arrows are, in lines of at most so many pixels if they can be broken.
func (l *layout) words(most float64) (widest int) {
	for _, way := range l.ways {
		if !way.from.Right && way.to.Right {
			for _, line := range wrap(way.Label, most, ", ") {
				widest = max(widest, int(width(line))+1)
			}
		}
	}
	return widest
}

// stack makes rows as tall as what is in them.
func (l *layout) stack() {
	for i := range l.rows {
		l.rows[i].height = lineHeight
	}
	for _, way := range l.ways { // a line is above its arrow, the others below
		if !way.from.Right && way.to.Right {
			l.rows[way.row].height = max(l.rows[way.row].height, 2*lineHeight*(len(way.lines)-2))
		}
	}
	for _, one := range l.Places {
		box := l.boxes[one.ID]
		wide, frame := l.leftWidth, padding
		switch {
		case box.Right:
			wide = l.rightWidth
		case box.Kind == Start: // nothing is beside it, nor around
			wide, frame = wide+2*(l.leftEdge-margin), 0
		}
		box.lines = wrap(box.Text, float64(wide-10), ", ")
		need := len(box.lines)*lineHeight + frame - (box.last-box.first)*gap
		for i := box.first; i < box.last; i++ {
			need -= l.rows[i].height
		}
		l.rows[box.last].height = max(l.rows[box.last].height, need)
	}
	y := margin
	for i := range l.rows {
		if l.crowded(i) {
			y += lineHeight / 2
		}
		l.rows[i].top = y
		y += l.rows[i].height + gap
	}
	for _, box := range l.boxes {
		box.top = l.rows[box.first].top
		box.height = l.rows[box.last].top + l.rows[box.last].height - box.top
	}
	l.bottom = y - gap + margin
}

// crowded reports whether the words of a way down would touch those of the arrow in this row.
func (l *layout) crowded(i int) bool {
	if l.rows[i].height > 2*lineHeight+padding/2 {
		return false
	}
	down := slices.ContainsFunc(l.ways, func(way *line) bool {
		return !way.from.Right && !way.to.Right && way.to.first == i && !l.passes(way) && int(width(way.Label)) > l.leftWidth/2
	})
	return down && slices.ContainsFunc(l.ways, func(way *line) bool { return way.row == i && way.to.Right && !way.from.Right && way.Label != "" })
}

// middle is the height of a row's arrow.
func (r row) middle() int { return r.top + r.height/2 }
