package saga

import (
	"slices"
	"strings"
)

// words are the labels of events.
var words = map[event]string{
	succeeded: "done", undone: "undone", failed: "failed", refused: "refused", unclear: "outcome unknown", overdue: "no answer", timedOut: "no event",
	absent: "never happened", present: "had happened", condemned: "can’t be worked on",
}

// say joins the labels of an edge's events.
func say(what []event) string {
	if slices.Contains(what, absent) && slices.Contains(what, present) {
		return "either way"
	}
	var said []string
	for _, one := range slices.Concat([]event{undone}, events, []event{timedOut}) {
		if slices.Contains(what, one) {
			said = append(said, words[one])
		}
	}
	return strings.Join(said, ", ")
}

// either joins names: one, two or three.
func either(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

// byOperator reports whether an event is an operator's decision.
func byOperator(what event) bool { return what == retried || what == turned || what == marked }
