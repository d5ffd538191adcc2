package statement

import "strings"

const batchGap = "a batch is booked as one sum, without its transfers: take the bank's camt.054, or have them booked singly (BtchBookg false)"

// booking is a bank transaction, independent of the format.
type booking struct {
	credit bool
	// collected marks a direct debit, which is a credit. A transfer is a debit.
	collected bool
	returned  bool
	fee       bool
}

// state is zero for a fee, which may bear the key of its transfer.
func (b booking) state() State {
	switch {
	case b.returned:
		return Reversed
	case b.fee:
		return 0
	case b.credit != b.collected: // a return that is not marked, or the other side of a transfer between own accounts
		return Unclear
	}
	return Done
}

// provided returns reference, or "" if it is a bank's placeholder for none.
func provided(reference string) string {
	switch strings.ToUpper(reference) {
	case "NOTPROVIDED", "NONREF":
		return ""
	}
	return reference
}
