package drawing

// Drawing is a graph that can be rendered in both formats.
type Drawing struct {
	// Title describes the drawing, also for screen readers.
	Title string
	// States selects a state diagram instead of a flowchart.
	States bool
	// Places are drawn in their order.
	Places []Place
	// Ways leave a place in their order. Those from the right to the left lead to the next place there.
	Ways []Way
	// Notes are shown below, under the title Noted.
	Notes []Note
	Noted string
}

// Place is a node.
type Place struct {
	// ID names the place in [Way]. It has letters, digits and underscores, and is not a Mermaid keyword.
	ID string
	// Text is the label, which is never interpreted as markup.
	Text string
	Kind Kind
	Tone Tone
	// Right puts it into the right column.
	Right bool
}

// Kind is what a [Place] is.
type Kind int

// The kinds.
const (
	Box Kind = iota
	Question
	End
	Start // the first place; its text may be empty
)

// Way is an edge between two places.
type Way struct {
	From, To string
	Label    string
	Tone     Tone
}

// Note is a place that is reachable from all others. Its ways are described instead of drawn.
type Note struct {
	ID, Name string
	Tone     Tone
	Lines    []string
}

// Tone is a semantic colour.
type Tone string

// The tones, as pages name their colours.
const (
	Plain Tone = ""
	Go    Tone = "go"
	Back  Tone = "back"
	Good  Tone = "good"
	Bad   Tone = "bad"
	Look  Tone = "look"
)

// place is the one with this ID.
func (d Drawing) place(id string) Place {
	for _, one := range d.Places {
		if one.ID == id {
			return one
		}
	}
	panic("drawing: no place " + id)
}
