package contract

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// Change identifies a change that a program can accept: a word for its kind, then what was and what is to be.
//
// Invariant: a Change has nothing that depends on the moment of the start, since its name is printed by one start and read by a later one.
type Change []string

// Consent holds the changes that a program accepts for one consumer.
type Consent struct {
	Consumer string
	// Names is oncebox.Settings.Accept.
	Names []string
}

// Refusal returns nil if the program accepts a change. Otherwise it returns danger, followed by the name that would accept it.
func (c Consent) Refusal(change Change, danger error) error {
	digest := sha256.Sum256(fmt.Appendf(nil, "%q %q", c.Consumer, []string(change)))
	name := fmt.Sprintf("%s-%x", change[0], digest[:4])
	if slices.Contains(c.Names, name) {
		return nil
	}
	return fmt.Errorf("%w; to accept that, Configure Accept: %q", danger, name)
}
