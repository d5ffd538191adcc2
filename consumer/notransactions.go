package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/wrapper"
	"github.com/oncebox/oncebox/store"
)

// What needs a transaction is refused on a store that has none as early as both facts are known: by the constructor,
// before the handler, by Settle, or when the record is settled.

var (
	// errNoTransactions refuses a store that embeds [store.NoTransactions].
	errNoTransactions = fmt.Errorf("store: has no transactions (store.NoTransactions): %w", errors.ErrUnsupported)
	// errNoWrites refuses the writes of a leased handler on such a store.
	errNoWrites = fmt.Errorf("%w; %s", errNoTransactions, adviseNoSettle)
)

// What to do with such a store.
const (
	adviseLeased   = "use NewLeased, or a store with transactions"
	adviseWebhook  = "an event commits with its claim, so use a store with transactions"
	adviseEnforce  = "observe mode needs one for a handler's writes: use dedup.Enforce, or a store with transactions"
	adviseNoSettle = "Settle and returned messages need one: write and publish in the handler itself, or use a store with transactions"
	adviseNoTopic  = "a handler with a topic to publish to needs one: add it by AddConsumerHandler and publish in it, or use a store with transactions"
)

// hasTransactions is [store.HasTransactions] that sees through oncebox's own wrappers.
func hasTransactions(st store.Inbox) bool {
	behind, _ := wrapper.Behind(st)
	return store.HasTransactions(roleOr(behind, st))
}

// needTransactions returns an error with the advice if st is known to have no transactions.
func needTransactions(st store.Inbox, advice string) error {
	if hasTransactions(st) {
		return nil
	}
	return fmt.Errorf("%w; %s", errNoTransactions, advice)
}

// isUnsupported reports whether a store has refused to open a transaction because it has none.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, store.ErrUnavailable) // the latter may come from a system call
}

// explainUnsupported is given the result of opening a transaction. If a wrapper has hidden that the store has none,
// it logs that, and returns an error that is not counted against the message, however the store would classify it.
func (c *core) explainUnsupported(ctx context.Context, err error, advice string) error {
	if !isUnsupported(err) {
		return err
	}
	c.roles.noTransactions.Store(true)
	if advice == adviseLeased && c.config.Front == "webhook" { // it has no leased form
		advice = adviseWebhook
	}
	return c.refuseUncounted(ctx, advice)
}

// refuseUncounted logs that the store has no transactions, and returns the error for which no attempt is counted.
func (c *core) refuseUncounted(ctx context.Context, advice string) error {
	c.logFault(ctx, slog.LevelError, "store has no transactions (store.NoTransactions): messages come back, and no attempt is counted", "next", advice)
	return &classedError{dedup.ClassInfrastructure, fmt.Errorf("%w; %s", errNoTransactions, advice)}
}

// refuseWithoutTransactions refuses a message before its handler has an effect, if its end would need a transaction
// that the store does not have. outcome is then the handler's result.
func (l *Leased) refuseWithoutTransactions(msg *message.Message) (refused bool, outcome error) {
	if !l.roles.noTransactions.Load() {
		return false, nil
	}
	ctx, advice := despiteEarlyAck(msg.Context(), msg), adviseNoTopic
	if l.identity.Shadow {
		advice = adviseEnforce
	} else if message.PublishTopicFromCtx(ctx) == "" {
		return false, nil
	}
	d := l.newDelivery(nil)
	d.letter, d.from = l.letterOf(msg), arrivalOf(msg)
	event := d.event(EventFailed)
	event.Class = dedup.ClassInfrastructure
	return true, l.buryIfAckedEarly(ctx, d, msg, l.nack(ctx, d, event, l.refuseUncounted(ctx, advice)))
}

// refuseWrites logs that a leased handler's writes can't be made, and returns errNoWrites. The handler may drop the
// error, as one behind the HTTP guard must.
func (c *core) refuseWrites(ctx context.Context) error {
	c.logFault(ctx, slog.LevelError, "store has no transactions (store.NoTransactions): writes and messages of a handler are refused", "next", adviseNoSettle)
	return errNoWrites
}

// settleRecord is [store.Records.SettleRecord]. It notices a store that refuses the write for want of a transaction.
func (l *Leased) settleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if write == nil {
		return l.store.SettleRecord(ctx, lease, ending, nil)
	}
	called := false
	err := l.store.SettleRecord(ctx, lease, ending, func(ctx context.Context) error {
		called = true
		return write(ctx)
	})
	if called || !isUnsupported(err) {
		return err
	}
	l.roles.noTransactions.Store(true)
	return &classedError{dedup.ClassTransient, l.refuseWrites(ctx)}
}

// cantSettle reports whether a run has failed for a reason that each rerun would meet again after its effect.
func cantSettle(err error) bool { return errors.Is(err, errNoWrites) || errors.Is(err, ErrNoOutbox) }
