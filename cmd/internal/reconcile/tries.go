package reconcile

import "github.com/oncebox/oncebox/cmd/internal/statement"

// maxTries bounds the rows of one object that are weighed against a failure. With more, the failure holds.
const maxTries = 200

// tries has the [statement.Try] of each row, by its position. It is in pieces, so that growing copies nothing.
type tries []*[triesInPiece]statement.Try

const triesInPiece = 1 << 12

func (t *tries) add(number int, one statement.Try) {
	if one == (statement.Try{}) {
		return
	}
	for number/triesInPiece >= len(*t) {
		*t = append(*t, new([triesInPiece]statement.Try))
	}
	(*t)[number/triesInPiece][number%triesInPiece] = one
}

func (t tries) of(number int) statement.Try {
	if number/triesInPiece >= len(t) {
		return statement.Try{}
	}
	return t[number/triesInPiece][number%triesInPiece]
}

// weighFailures corrects the state of each failed capture or refund that was tried again.
func (e *Export) weighFailures(tried tries) {
	var all []statement.Try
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
			one.state = statement.Outcome(failure, all)
		}
	}
}
