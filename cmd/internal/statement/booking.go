package statement

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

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
func (b booking) state() payments.State {
	switch {
	case b.returned:
		return payments.Reversed
	case b.fee:
		return 0
	case b.credit != b.collected: // a return that is not marked, or the other side of a transfer between own accounts
		return payments.Unclear
	}
	return payments.Done
}

// placeID is the id of a transaction that has none of its own: the name of its statement, its position there, and a
// digest of facts. Banks reuse the names of statements, also across accounts, so the facts have to tell such statements
// apart. They must be the same in every download, so that a statement that is there twice counts once.
func placeID(statement string, position int, facts ...string) string {
	sum := sha256.Sum256([]byte(strings.ToUpper(strings.ReplaceAll(strings.Join(facts, "\n"), " ", ""))))
	return statement + "#" + strconv.Itoa(position) + "@" + hex.EncodeToString(sum[:6])
}

// provided returns reference, or "" if it is a bank's placeholder for none.
func provided(reference string) string {
	switch strings.ToUpper(reference) {
	case "NOTPROVIDED", "NONREF":
		return ""
	}
	return reference
}

// maxFactBytes is ample for any field of a bank statement.
const maxFactBytes = 1024

// clip cuts a value that many transactions share, so that their cost does not grow with it.
func clip(value string) string { return value[:min(len(value), maxFactBytes)] }
