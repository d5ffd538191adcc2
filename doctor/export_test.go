package doctor

// Resends is how late senders send an event again, in days.
var Resends = resends

// Rules returns the rules, most severe first.
func Rules() (rules []Finding) {
	for _, one := range checks() {
		rules = append(rules, one.Finding)
	}
	Sort(rules)
	return rules
}
