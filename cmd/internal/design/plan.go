package design

import (
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// Plan is a checked design, and the only input of a document.
type Plan struct {
	Facts // merged; actions are sorted, the costliest first
	// Decided are the key decisions, in the order of their weight.
	Decided []document.Paragraph
	// Open are findings, the worst first.
	Open []Finding
	// Unverified are the statements for which the program could not be followed.
	Unverified []document.Paragraph
	// Assumed lists the assumptions that replace missing answers.
	Assumed []document.Paragraph
	// Questions are those that only a person can answer, the most important first.
	Questions []Question
	// Unmet are requirements that the design does not fulfil.
	Unmet []Deviation
	// Build is the order in which to add the missing protection.
	Build []Move
	// Diagrams selects what the document draws.
	Diagrams Diagrams
	// Brief leaves out what holds for every system, and links to the manual for it.
	Brief bool
}

// Finding is a fault in the design, or a contradiction between sources.
type Finding struct {
	// Rule is its stable name, as in "shared-table".
	Rule string
	// Differs says that sources contradict one another, which fails a check.
	Differs bool
	// Text states the problem, with its first sentence in bold, and the remedy.
	Text document.Text
	// About is the action's name, or empty for the whole system.
	About string
	From  []document.Source
}

// Question asks for a fact that neither the program nor the database shows.
type Question struct {
	// ID is the path of its answer in oncebox.yaml: "actions.billing.damage".
	ID string `json:"id"`
	// Text is the question, Example an answer.
	Text    string `json:"question"`
	Example string `json:"example,omitempty"`
	// Choices are the valid answers. It is empty for free text.
	Choices []string `json:"choices,omitempty"`
	// Meanings explain the choices that are not self-explanatory.
	Meanings []string `json:"meanings,omitempty"`
	// Required reports whether the design is incomplete without an answer. Other questions have a sensible default.
	Required bool `json:"required"`
	// Assumed is the default answer.
	Assumed string `json:"assumed,omitempty"`
}

// Deviation is a requirement that is not met, why, and what there is instead.
type Deviation struct {
	// Rule is its stable name, as in "no-recovery".
	Rule  string
	About string
	// Missing says what is not there, Instead what to do or what is done.
	Missing, Instead document.Text
	From             []document.Source
}

// Move is a step of the build order.
type Move struct {
	State State
	// Do is the task, Safe why it can be deployed alone, and Back how to roll it back.
	Do, Safe, Back document.Text
	From           []document.Source
}

// State is the progress of a [Move].
type State string

// The states.
const (
	Done State = "done"
	Now  State = "now"
	Next State = "next"
	// Unseen is for what neither the program nor the database can tell.
	Unseen State = "?"
)

// Diagrams selects the diagrams of a document.
type Diagrams string

// What is drawn. The zero value is [SomeDiagrams].
const (
	SomeDiagrams Diagrams = "auto" // where a picture says more than a table
	AllDiagrams  Diagrams = "all"  // each way that an action can go
	NoDiagrams   Diagrams = "none"
)
