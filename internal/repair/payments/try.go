package payments

// Try describes a row about a capture or refund that the provider may try again after it has failed. Whether such a
// failure still holds depends on the other rows of its object; see [Outcome].
type Try struct {
	Stage Stage
	// Modification is a checksum of the id of the capture or refund.
	Modification uint32
	At           Moment
}

// Stage is how far a try has come.
type Stage uint8

// The stages.
const (
	Sent Stage = iota + 1
	Settled
	Failed
)

// Failed reports whether the row is that of a failure.
func (t Try) Failed() bool { return t.Stage == Failed }

// Outcome returns the state of a failure's row, given the tries in all rows of its object, in any order. It is Done if
// the same capture or refund was sent or settled afterwards, and Reversed if nothing was. It is Unclear if only another
// one was, or if the dates do not tell.
func Outcome(failure Try, all []Try) State {
	var counts [Failed + 1]int
	var other, undated bool
	for _, one := range all {
		counts[one.Stage]++
		if one.Stage != Sent && one.Stage != Settled {
			continue
		}
		switch later, known := one.At.after(failure.At); {
		case later && one.Modification == failure.Modification:
			return Done
		case later:
			other = true
		case !known:
			undated = true
		}
	}
	// A try may be settled before it fails, so only more tries than failures suggest that one has succeeded.
	if other || undated && max(counts[Sent], counts[Settled]) > counts[Failed] {
		return Unclear
	}
	return Reversed
}

// Moment orders the dates of one report. A spreadsheet may have saved them as 01/02/2026, so it has two readings: day
// first, and month first. An impossible reading is zero.
type Moment [2]uint32

// after reports whether m is later than other. That is known if they differ, and all possible readings agree.
func (m Moment) after(other Moment) (later, known bool) {
	for i := range m {
		switch {
		case m[i] == 0 || other[i] == 0:
		case m[i] == other[i], known && later != (m[i] > other[i]):
			return false, false
		default:
			later, known = m[i] > other[i], true
		}
	}
	return later, known
}
