package outbox

import (
	"context"
	"errors"
	"maps"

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
func Append(ctx context.Context, to store.Appender, messages ...Message) error {
	if to == nil {
		return errors.New("append: store: missing")
	}
	ready := make([]Message, len(messages))
	for i, one := range messages {
		one.Headers = maps.Clone(one.Headers)
		dropRedrive(one.Headers)
		inherit(ctx, &one)
		ready[i] = one
	}
	return to.Append(ctx, ready...)
}
