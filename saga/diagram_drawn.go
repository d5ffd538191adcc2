package saga

import (
	"strings"

	"github.com/oncebox/oncebox/internal/design/drawing"
	"github.com/oncebox/oncebox/store"
)

// Mermaid returns the diagram as a stateDiagram-v2, for Markdown pages that draw it.
func (d Diagram) Mermaid() string { return d.drawing().Mermaid() }

// SVG returns the diagram as an inline element for HTML pages, narrow enough for a phone. Steps run down the left,
// compensations run up the right, and parked statuses are below. It needs no styles, scripts or fonts, but uses the
// page's CSS colours --paper, --ink, --soft, --line, --go, --back, --end, --bad and --look if they are defined.
func (d Diagram) SVG() string { return d.drawing().SVG() }

// drawing returns a drawing of all transitions, except those to and from parked statuses.
func (d Diagram) drawing() drawing.Drawing {
	places, ids := d.places(), d.ids()
	drawn := drawing.Drawing{
		Title: "saga " + d.name, States: true,
		Places: []drawing.Place{{ID: "start", Kind: drawing.Start, Tone: drawing.Go}},
		Ways:   []drawing.Way{{From: "start", To: ids[places[0]], Tone: drawing.Go}},
		Notes:  d.notes(), Noted: "Parked, and how it goes on",
	}
	for _, one := range places {
		if one.row != parked {
			drawn.Places = append(drawn.Places, drawing.Place{ID: ids[one], Text: one.String(), Kind: one.kind(), Tone: one.tone(), Right: one.row != ahead})
		}
	}
	for _, one := range d.ways {
		if one.from.row != parked && one.to.row != parked {
			tone := drawing.Back
			if one.to.row == ahead {
				tone = drawing.Go
			}
			drawn.Ways = append(drawn.Ways, drawing.Way{From: ids[one.from], To: ids[one.to], Label: say(one.what), Tone: tone})
		}
	}
	return drawn
}

// ids gives each place a unique ID that is not a Mermaid keyword.
func (d Diagram) ids() map[place]string {
	ids, taken := make(map[place]string), make(map[string]bool)
	for _, one := range d.places() {
		id := string(one.status)
		if one.step != "" {
			id = []string{ahead: "do_", undoing: "undo_", looking: "look_into_"}[one.row] + strings.NewReplacer("-", "_", ".", "_").Replace(one.step)
		}
		for taken[id] {
			id += "_"
		}
		ids[one], taken[id] = id, true
	}
	return ids
}

// String says what is done with the step, or else the status.
func (p place) String() string {
	switch {
	case p.step == "":
		return string(p.status)
	case p.row == looking:
		return "look into " + p.step
	case p.given:
		return "RolledBack"
	case p.row == undoing:
		return "undo " + p.step
	}
	if p.waits {
		p.step = "await " + p.step
	}
	if p.pivot {
		return p.step + " (pivot)"
	}
	return p.step
}

func (p place) kind() drawing.Kind {
	if p.step == "" {
		return drawing.End
	}
	return drawing.Box
}

func (p place) tone() drawing.Tone {
	if p.status == store.SagaCompleted || p.status == store.SagaRolledBack {
		return drawing.Good
	}
	return []drawing.Tone{ahead: drawing.Go, undoing: drawing.Back, looking: drawing.Look}[p.row]
}
