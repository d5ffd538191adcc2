package repair

import (
	"fmt"
	"slices"
	"strings"
)

// Remark is a sentence for an operator, which may name actions.
type Remark struct {
	format string
	values []any
}

// remarkf takes the arguments of [fmt.Sprintf]. The verb for an [Action] is %v.
func remarkf(format string, values ...any) Remark { return Remark{format, values} }

// Next returns the first action that the remark names, or nil.
func (r Remark) Next() Action {
	for _, value := range r.values {
		if action, ok := value.(Action); ok {
			return action
		}
	}
	return nil
}

// Text returns the sentence, with each action as line writes it.
func (r Remark) Text(line func(Action) string) string {
	values := slices.Clone(r.values)
	for i, value := range values {
		if action, ok := value.(Action); ok {
			values[i] = line(action)
		}
	}
	return fmt.Sprintf(r.format, values...)
}

// RefusedError says why an action was not carried out, and what to do instead.
type RefusedError struct {
	// Remarks are the lines of the error.
	Remarks []Remark
	// Mistaken means that the action's own values are wrong, so that a later try won't help.
	Mistaken bool
	cause    error
}

func refusedWith(remarks ...Remark) error { return &RefusedError{Remarks: remarks} }

func mistaken(remark Remark) error { return &RefusedError{Remarks: []Remark{remark}, Mistaken: true} }

// Text returns the error's text, with each action as line writes it.
func (e *RefusedError) Text(line func(Action) string) string {
	lines := make([]string, len(e.Remarks))
	for i, remark := range e.Remarks {
		lines[i] = remark.Text(line)
	}
	return strings.Join(lines, "\n")
}

func (e *RefusedError) Error() string { return e.Text(Line) }

// Unwrap returns the store's error behind the refusal, or nil.
func (e *RefusedError) Unwrap() error { return e.cause }
