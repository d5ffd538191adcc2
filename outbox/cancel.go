package outbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/store"
)

// Delayed selects the delayed messages of a topic, by ID or by ordering key.
type Delayed = store.Delayed

// Cancel takes back the selected messages that still wait for their Delay to end, and returns how many they are. If
// the transaction commits, those are never published. 0 means that there is none, or that it is too late: a relay has
// taken it. from is the store or st.Tx(tx), as for [Append], whose errors Cancel has too.
//
// The error wraps [errors.ErrUnsupported] if from is not a [store.Canceler].
//
// If the transaction rolls back, the messages wait as before, but later messages of their key may have overtaken them.
// Above READ COMMITTED, Cancel sees the transaction's snapshot, and fails with a serialization error if a relay was
// faster.
func Cancel(ctx context.Context, from store.Appender, which Delayed) (canceled int, err error) {
	canceler, is := from.(store.Canceler)
	if !is {
		return 0, fmt.Errorf("cancel delayed messages: %T is not a store.Canceler: %w", from, errors.ErrUnsupported)
	}
	if rebuild.Mutes(ctx) {
		return 0, nil
	}
	return canceler.Cancel(ctx, which)
}
