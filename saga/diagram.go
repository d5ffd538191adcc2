package saga

import (
	"cmp"
	"slices"

	"github.com/oncebox/oncebox/store"
)

// Diagram is the state diagram of a saga. It is generated from the function that decides the transitions, so the two
// can't differ. Create one with [Saga.Diagram].
type Diagram struct {
	name string
	ways []way
}

// way is an edge of the diagram.
type way struct {
	from, to place
	what     []event
}

// place is a node of the diagram. Each of the three parked statuses has one node for all steps.
type place struct {
	row    row
	column int // 0 is the beginning, and the end of the compensations
	status store.SagaStatus
	step   string // empty when it has ended or is parked
	pivot  bool   // a failure after it is not compensated
	waits  bool   // for an event
	given  bool   // it is [Definition].RolledBack
}

// row is the part of the drawing in which a place is.
type row int

const (
	ahead   row = iota // steps, in their order
	undoing            // what was done, in reverse
	looking            // actions in doubt
	parked             // what needs an operator
)

// undone is the success of a compensation, which [plan.advance] calls succeeded.
const undone event = "undone"

// timedOut is overdue for a step that waits for an event.
const timedOut event = "timed_out"

// Diagram returns the saga's state diagram. It omits retries that stay in the same state.
func (d *definition) Diagram() Diagram {
	drawn := Diagram{name: d.name}
	for _, one := range d.plan.explore() {
		switch {
		case one.what == succeeded && one.from.Undoing:
			one.what = undone
		case one.what == overdue && d.plan.awaitsEvent(one.from):
			one.what = timedOut
		case one.what == turned && !one.from.Status.Parked():
			one.what = failed // as after a failure, the step is abandoned
		}
		drawn.add(d.plan.place(one.from), d.plan.place(one.to), one.what)
	}
	slices.SortStableFunc(drawn.ways, func(a, b way) int {
		return cmp.Or(a.from.compare(b.from), a.to.compare(b.to))
	})
	return drawn
}

func (d *Diagram) add(from, to place, what event) {
	if from == to {
		return
	}
	i := slices.IndexFunc(d.ways, func(w way) bool { return w.from == from && w.to == to })
	if i < 0 {
		i, d.ways = len(d.ways), append(d.ways, way{from: from, to: to})
	}
	if !slices.Contains(d.ways[i].what, what) {
		d.ways[i].what = append(d.ways[i].what, what)
	}
}

// place is where a state is drawn.
func (p plan) place(state store.SagaState) place {
	at := place{status: state.Status}
	switch {
	case state.Status.Parked():
		at.row = parked
		return at
	case state.Status == store.SagaCompleted:
		at.column = len(p) + 1
		return at
	case state.Status == store.SagaRolledBack:
		at.row = undoing
		return at
	}
	i := p.index(state.Step)
	at.step, at.column = state.Step, i+1
	switch {
	case inDoubt(state):
		at.row = looking
	case state.Undoing:
		at.row, at.given = undoing, p[i].Given
	default:
		at.pivot, at.waits = p[i].Pivot && i < len(p)-1, p[i].Event
	}
	return at
}

// compare orders places as they are read: steps first, then the compensations.
func (p place) compare(q place) int {
	columns := cmp.Compare(p.column, q.column)
	if p.row != ahead {
		columns = -columns
	}
	return cmp.Or(cmp.Compare(p.row, q.row), columns, cmp.Compare(p.status, q.status))
}

// places returns the distinct nodes, in reading order.
func (d Diagram) places() []place {
	var found []place
	for _, one := range d.ways {
		found = append(found, one.from, one.to)
	}
	slices.SortFunc(found, place.compare)
	return slices.Compact(found)
}
