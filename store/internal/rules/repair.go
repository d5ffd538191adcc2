package rules

import (
	"cmp"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/store"
)

// MayForget returns why a claim can't be removed, or nil. inFlight means that a transaction is working on its intent.
func MayForget(claim *store.FoundClaim, inFlight, hasLetter bool) error {
	switch {
	case inFlight:
		return ErrInProgress
	case hasLetter:
		return ErrHasLetter
	case claim == nil:
		return store.ErrNoClaim
	}
	return claim.Forgettable()
}

// Conditional reports whether a drop depends on the state of the letter and of its intent.
func Conditional(order store.LetterOrder) bool { return order.Expect != "" || !order.Until.IsZero() }

// MayDrop returns why a letter can't be dropped, or nil.
func MayDrop(order store.LetterOrder, letter store.StoredLetter, known store.Standing, inFlight bool) error {
	if inFlight && Conditional(order) {
		return ErrInProgress
	}
	prospect, _ := known.Prospect(letter)
	return order.Holds(letter, prospect)
}

// MayRedrive returns why a letter's intent can't run again, or nil. Whether its message can be sent is asked afterwards.
func MayRedrive(order store.RedriveOrder, letter store.StoredLetter, known store.Standing, inFlight bool) error {
	if inFlight {
		return ErrInProgress
	}
	return cmp.Or(order.Allows(letter, known), letter.Unreadable)
}

// Foresee completes a forecast that has its prospect and Direct. letter has its metadata. message is what a redrive
// would publish, and refusal why it can't be sent.
func Foresee(forecast *store.Forecast, letter store.StoredLetter, message store.Message, refusal error) {
	forecast.Letter.Metadata, forecast.Letter.Payload, forecast.Letter.Unreadable = nil, nil, letter.Unreadable
	forecast.Type, forecast.FailedBefore = payload.TypeIn(letter.Metadata), headers.FailedBefore(letter.Metadata, letter.MessageID)
	if forecast.Topic, forecast.Kept = message.Topic, message.Delay; forecast.Direct {
		forecast.Topic, forecast.Kept = letter.Topic, 0
	}
	if refusal != nil && forecast.Prospect.Sent() {
		forecast.Prospect, forecast.Until = store.Unsendable, time.Time{}
	}
}
