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

// Severities returns all severities, most severe first.
func Severities() []Severity { return []Severity{Wrong, Risky, Advice} }

// Rule describes a problem that the doctor checks for.
type Rule struct {
	// Name is the rule's stable identifier.
	Name string `json:"name"`
	// Severity is how serious the problem is.
	Severity Severity `json:"severity"`
	// Means describes the problem in general terms.
	Means string `json:"means"`
	// Hurts describes the consequences.
	Hurts string `json:"hurts"`
	// Remedy describes the fix.
	Remedy string `json:"remedy"`
}

// Finding is one violation of a [Rule].
type Finding struct {
	// Rule and Severity are the name and severity of the rule.
	Rule     string   `json:"rule"`
	Severity Severity `json:"severity"`
	// Subject is the affected consumer, setting, table or source position. It is empty for the store as a whole.
	Subject string `json:"subject"`
	// Found describes this violation, with the observed values.
	Found string `json:"found"`
	// Hurts and Remedy are copied from the rule.
	Hurts  string `json:"hurts"`
	Remedy string `json:"remedy"`
}

// At returns a finding of r for subject. Its Found is formatted as by [fmt.Sprintf].
func (r Rule) At(subject, format string, args ...any) Finding {
	return Finding{
		Rule: r.Name, Severity: r.Severity, Subject: subject, Found: fmt.Sprintf(format, args...),
		Hurts: r.Hurts, Remedy: r.Remedy,
	}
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
