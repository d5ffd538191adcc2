package provider

import (
	"context"
	"errors"
	"io"
)

// holder is the [Ledger] of a consumer, which can leave its intent to an operator. No recovery path may decide about such an
// intent: a retry would be answered as a replay, and a reconciler would find a payment that is not the one in question.
type holder interface {
	// Hold parks the intent when its run ends, whatever the handler returns.
	Hold(why error)
	// ExplainsKnownKey reports whether an earlier try of the intent may have caused an answer with that outcome.
	ExplainsKnownKey(ctx context.Context, call Call, answered Outcome) bool
}

var (
	errRepeatedCall = errors.New("a run has made one call twice, and the provider would take both for one, so the second was not sent; " +
		"give each call after the first its own provider.WithStep, and repeat the record")
	errKnownKey = errors.New("the provider knew the key of a first call, so its answer is that of another payment, as of another database on the account; " +
		"release the record if the payment is not this one, and repeat the record if it is")
)

// holdOnKnownKey returns the reply to record for a call whose key the provider knew.
func (a *Attempt) holdOnKnownKey(ctx context.Context, said reply) reply {
	consumer, holds := a.ledger.(holder)
	if !holds || consumer.ExplainsKnownKey(ctx, a.call, said.outcome) {
		return said
	}
	consumer.Hold(errKnownKey)
	return reply{outcome: Mismatch, cause: errKnownKey}
}

// answerBody tells the tally of an answer that breaks off. An SDK may then repeat the call, although it has succeeded.
type answerBody struct {
	io.ReadCloser
	of *Attempt
}

func (b answerBody) Read(into []byte) (int, error) {
	count, err := b.ReadCloser.Read(into)
	if err != nil && !errors.Is(err, io.EOF) {
		b.of.tally.leave(b.of.call)
	}
	return count, err
}
