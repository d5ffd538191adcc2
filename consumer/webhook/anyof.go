package webhook

import (
	"context"
	"errors"
	"fmt"
)

// AnyOf is a [Verifier] that accepts a request if any of its elements does. Use it for a sender that signs in two
// ways, or for several webhooks at one URL. It must not be empty.
type AnyOf []Verifier

func (a AnyOf) check() error {
	if len(a) == 0 {
		return errors.New("no verifier is given")
	}
	for n, one := range a {
		if err := checkPart(fmt.Sprintf("verifier %d of %d", n+1, len(a)), one); err != nil {
			return err
		}
	}
	return nil
}

// Verify calls the verifiers in order. It returns [ErrSignature] only if all of them do. If none accepts the
// request and one has another error, it returns that error, so that the sender retries.
func (a AnyOf) Verify(ctx context.Context, r *Request) error {
	refused := ErrSignature
	for _, one := range a {
		err := one.Verify(ctx, r)
		if err == nil {
			return nil
		}
		if errors.Is(refused, ErrSignature) {
			refused = err
		}
	}
	return refused
}
