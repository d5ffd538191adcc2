package saga

import (
	"slices"

	"github.com/oncebox/oncebox/internal/design/drawing"
	"github.com/oncebox/oncebox/store"
)

// meant explains each parked status.
var meant = map[store.SagaStatus]string{
	store.SagaUnknown:            "It is unknown whether a step has taken effect.",
	store.SagaStuck:              "It can’t go on, and does not turn back by itself.",
	store.SagaCompensationFailed: "A step can’t be undone.",
}

// notes describes the transitions to and from each parked status. As arrows they would clutter the diagram.
func (d Diagram) notes() (notes []drawing.Note) {
	for _, one := range d.places() {
		if one.row != parked {
			continue
		}
		var from, to direction
		for _, way := range d.ways {
			switch one {
			case way.to:
				from.add(way.from.status, way.what)
			case way.from:
				to.add(way.to.status, way.what)
			}
		}
		who := "when an operator decides"
		if slices.ContainsFunc(to.what, func(what event) bool { return !byOperator(what) }) {
			who = "when that is known, or an operator decides"
		}
		notes = append(notes, drawing.Note{
			ID: string(one.status), Name: string(one.status), Tone: drawing.Bad,
			Lines: []string{meant[one.status], "From " + either(from.statuses) + " (" + say(from.what) + ").", "To " + either(to.statuses) + " " + who + "."},
		})
	}
	return notes
}

// direction is all that leads to a parked status, or from it.
type direction struct {
	statuses []string
	what     []event
}

func (d *direction) add(status store.SagaStatus, what []event) {
	if !slices.Contains(d.statuses, string(status)) {
		d.statuses = append(d.statuses, string(status))
	}
	d.what = append(d.what, what...)
}
