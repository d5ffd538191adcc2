package outbox

import (
	"context"
	"errors"
	"maps"

	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/store"
)

// Message is a message that is stored in a transaction and published after it commits.
type Message = store.Message

// Append stores messages in a transaction, for code that does not use Watermill. Pass the store as to,
// and Append uses the handler's transaction in ctx. Pass st.Tx(tx) to use a transaction of your own.
// The trace context of ctx is added to the headers of messages that have none.
//
// Append returns [store.ErrNoTx] outside a transaction and [store.ErrTxClosed] after the handler has
// returned or your own transaction has ended. If a message is invalid, the error wraps [store.ErrMessage] and
// nothing is stored.
//
// Your transaction may have any isolation level. On database/sql, each message costs a round trip. [store.Appender]
// says what happens to a repeated ID. On database/sql and in WithTx the store can't see savepoints, so it stores a
// message again that a later call repeats.
//
// On Postgres, triggers give a message its place in the outbox, or start its Delay, at COMMIT. The delay counts from the append instead
// after SET CONSTRAINTS ALL IMMEDIATE, in a transaction that ends read-only, and in a role without UPDATE on outbox_delayed.
func Append(ctx context.Context, to store.Appender, messages ...Message) error {
	if to == nil {
		return errors.New("append: store: missing")
	}
	ready := make([]Message, len(messages))
	for i, one := range messages {
		one.Headers = maps.Clone(one.Headers)
		dropDelivery(&one)
		inherit(ctx, &one)
		ready[i] = one
	}
	return rebuild.Append(ctx, to, ready...)
}
