package doctor

import (
	"fmt"
	"time"
)

// Severity is how serious a finding is.
type Severity string

// The severities, the worst first.
const (
	// Wrong means that messages are lost or take effect twice, or that the store grows without bound, now or at the
	// next ordinary fault.
	Wrong Severity = "wrong"
	// Risky means that the system works until something else also goes wrong.
	Risky Severity = "risky"
	// Advice means that the system works, but could be better or cheaper.
	Advice Severity = "advice"
)

// Finding is one violation of a rule.
type Finding struct {
	// Rule is the rule's stable name, and Severity says how serious the problem is.
	Rule     string   `json:"rule"`
	Severity Severity `json:"severity"`
	// Subject is the affected consumer, setting, table or source position. It is empty for the store as a whole.
	Subject string `json:"subject"`
	// Found describes this violation, with the observed values.
	Found string `json:"found"`
	// Means describes the problem in general terms, Hurts its consequences, and Remedy the fix.
	Means  string `json:"-"`
	Hurts  string `json:"hurts"`
	Remedy string `json:"remedy"`
}

// At returns a copy of f about subject. Its Found is formatted as by [fmt.Sprintf].
func (f Finding) At(subject, format string, args ...any) Finding {
	f.Subject, f.Found = subject, fmt.Sprintf(format, args...)
	return f
}

const day = 24 * time.Hour

// span formats a duration for display: 14 days, 3 hours, 90 s.
func span(length time.Duration) string {
	switch {
	case length >= 2*day:
		return fmt.Sprintf("%d days", length/day)
	case length >= 2*time.Hour:
		return fmt.Sprintf("%d hours", length/time.Hour)
	case length >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", length/time.Minute)
	case length >= time.Second:
		return fmt.Sprintf("%d s", length/time.Second)
	}
	return fmt.Sprintf("%d ms", length/time.Millisecond)
}
