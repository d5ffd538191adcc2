package compare

import "github.com/oncebox/oncebox/internal/repair/payments"

// maxTries bounds the rows of one object that are weighed against a failure. With more, the failure holds.
const maxTries = 200

// weighFailures corrects the state of each failed capture or refund that was tried again.
func (e *Export) weighFailures(tried pieces[payments.Try]) {
	var all []payments.Try
	for number := range e.rows {
		failure, one := tried.of(number), &e.rows[number]
		if !failure.Failed() || !one.linked() {
			continue
		}
		all = all[:0]
		for other := range e.numbers(byObject, e.objectOf(one)) {
			if all = append(all, tried.of(other)); len(all) > maxTries {
				break
			}
		}
		if len(all) <= maxTries {
			one.state = payments.Outcome(failure, all)
		}
	}
}
