package design

// Diagrams selects the diagrams of a document.
type Diagrams string

// What is drawn. The zero value is [SomeDiagrams].
const (
	SomeDiagrams Diagrams = "auto" // where a picture says more than a table
	AllDiagrams  Diagrams = "all"  // each way that an action can go
	NoDiagrams   Diagrams = "none"
)
