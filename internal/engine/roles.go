package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/wrapper"
	"github.com/oncebox/oncebox/store"
)

// useRoles sets what follows from the store's roles. The defaults of the configuration must be filled in.
func (c *Core) useRoles(st *roles.Store) {
	c.roles = st
	c.noTransactions.Store(st.NoTransactions)
	if c.config.Mode != dedup.Observe && !c.config.Windowed { // a batch takes no shadow claims, and no borders
		c.batches = st.Batches
	}
	switch acceptsSwept := c.config.Expired == dedup.NewGeneration; {
	case acceptsSwept && st.Distrusting != nil && !st.Narrowed:
		c.storedCutoff = within(c, st.Distrusting.Distrusted)
	case !acceptsSwept && st.Forgetting != nil:
		c.storedCutoff = within(c, st.Forgetting.Forgotten)
	}
}

// checkStore returns what the store lacks for a service. The store must have the role [store.Watched].
func (c *Core) checkStore(ctx context.Context) error {
	if c.roles.Checker != nil {
		return c.roles.Check(ctx, store.UseService)
	}
	_, err := c.roles.Watched.Reports(ctx, 1) // a table of the latest migration
	return err
}

// PassOnAdvice is the way out for a role that a wrapper hides.
const PassOnAdvice = "implement these roles. A wrapper must pass them on: embed the store's own type, such as *postgres.Store, instead of an interface"

// warnOfMissingRoles logs which promises the store can't keep. A missing
// store.Resolver is not among them: NewReconciliation refuses it.
func (c *Core) warnOfMissingRoles() {
	if c.roles.Narrowed {
		return
	}
	var missing, off []string
	lacks := func(role, effect string) { missing, off = append(missing, role), append(off, effect) }
	if c.roles.Forgetting == nil {
		lacks("store.Forgetting", "a message whose claim was swept runs again")
	}
	if c.storedCutoff == nil && c.config.Expired == dedup.NewGeneration {
		lacks("store.Distrusting", "a message runs although an operator has distrusted its claim")
	}
	if c.roles.Watched == nil {
		lacks("store.Watched", "the sweeper takes the consumer for down, and keeps its claims longer")
	}
	if c.roles.Limited == nil && !c.leased && (c.config.Concurrency > 0 || c.config.TimedKeys) {
		lacks("store.Limited", "Concurrency and Retention are not checked against the store's limits")
	}
	if c.roles.Appender == nil && !c.config.OnlyCalls && !c.noTransactions.Load() {
		lacks("store.Appender", "a handler that returns messages fails")
	}
	if len(missing) > 0 {
		c.config.Logger.Warn("store lacks roles, and what they promise is off", "consumer", c.config.Name,
			"missing", strings.Join(missing, ", "), "risk", strings.Join(off, "; "), "next", PassOnAdvice)
	}
}

// The roles of a transaction can be known only when it is open. Without store.Onward, store.Watchful or
// store.Finishing, a round trip or a hint is lost. store.Blaming and store.Leftovers carry a promise, but not every
// store needs them.

// unitRole returns the role of a transaction, if it has that.
func unitRole[Role any](tx store.Batch) (role Role, has bool) {
	if one, ok := tx.(batchOfOne); ok {
		role, has = one.Unit.(Role)
		return role, has
	}
	role, has = tx.(Role)
	return role, has
}

// hidesLeftovers is given batches without [store.Leftovers]. It reports whether they wrap one that has the role, and
// warns of that once.
func (c *Transactional) hidesLeftovers(ctx context.Context, tx store.Batch) bool {
	c.sharing.inspect.Do(func() {
		if c.sharing.hidden = wrapper.Holds[store.Batch, store.Leftovers](tx); c.sharing.hidden {
			c.config.Logger.WarnContext(ctx, "messages are handled one by one: the store's batches lack a role", "consumer", c.config.Name,
				"missing", "store.Leftovers", "next", "a wrapper of a store.Batch must pass its method Leftover on")
		}
	})
	return c.sharing.hidden
}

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

// CheckTransactions returns an error if st is known to have no transactions. A leased consumer needs them in observe mode.
func CheckTransactions(st *roles.Store, leased bool) error {
	switch {
	case !st.NoTransactions:
		return nil
	case leased:
		return fmt.Errorf("%w; %s", errNoTransactions, adviseEnforce)
	}
	return fmt.Errorf("%w; %s", errNoTransactions, adviseLeased)
}

// CheckHandlerTimeout refuses a timeout that the store's transactions would not last.
func CheckHandlerTimeout(st *roles.Store, timeout time.Duration) error {
	if longest := st.Bounds().Handler; longest > 0 && timeout > longest {
		return fmt.Errorf("HandlerTimeout: %v is longer than %v, the store's limit for a transaction; use NewLeased for slow work", timeout, longest)
	}
	return nil
}

// isUnsupported reports whether a store has refused to open a transaction because it has none.
func isUnsupported(err error) bool {
	return errors.Is(err, errors.ErrUnsupported) && !errors.Is(err, store.ErrUnavailable) // the latter may come from a system call
}

// explainUnsupported is given the result of opening a transaction. If a wrapper has hidden that the store has none,
// it logs that, and returns an error that is not counted against the message, however the store would classify it.
func (c *Core) explainUnsupported(ctx context.Context, err error, advice string) error {
	if !isUnsupported(err) {
		return err
	}
	c.noTransactions.Store(true)
	if advice == adviseLeased && c.config.Front == "webhook" { // it has no leased form
		advice = adviseWebhook
	}
	return c.refuseUncounted(ctx, advice)
}

// refuseUncounted logs that the store has no transactions, and returns the error for which no attempt is counted.
func (c *Core) refuseUncounted(ctx context.Context, advice string) error {
	c.LogFault(ctx, slog.LevelError, "store has no transactions (store.NoTransactions): messages come back, and no attempt is counted", "next", advice)
	return &classedError{dedup.ClassInfrastructure, fmt.Errorf("%w; %s", errNoTransactions, advice)}
}

// lacksTransactionFor returns advice if the end of a message would need a transaction that the store does not have, and
// otherwise "". The message must then be refused before its handler has an effect.
func (l *Leased) lacksTransactionFor(in Input) (advice string) {
	switch {
	case in.Message == nil, !l.noTransactions.Load():
		return ""
	case l.identity.Shadow:
		return adviseEnforce
	case in.Publishes:
		return adviseNoTopic
	}
	return ""
}

// refuseWrites logs that a leased handler's writes can't be made, and returns errNoWrites. The handler may drop the
// error, as one behind the HTTP guard must.
func (c *Core) refuseWrites(ctx context.Context) error {
	c.LogFault(ctx, slog.LevelError, "store has no transactions (store.NoTransactions): writes and messages of a handler are refused", "next", adviseNoSettle)
	return errNoWrites
}

// settleRecord is [store.Records.SettleRecord]. It notices a store that refuses the write for want of a transaction.
func (l *Leased) settleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if write == nil {
		return l.store.SettleRecord(ctx, lease, ending, nil)
	}
	var err error
	if ending.Isolation, err = l.levelOfWrites(ctx, write); err != nil {
		return err
	}
	called := false
	err = l.store.SettleRecord(ctx, lease, ending, func(ctx context.Context) error {
		called = true
		return write(ctx)
	})
	if called || !isUnsupported(err) {
		return err
	}
	l.noTransactions.Store(true)
	return &classedError{dedup.ClassTransient, l.refuseWrites(ctx)}
}

// cantSettle reports whether a run has failed for a reason that each rerun would meet again after its effect.
func cantSettle(err error) bool { return errors.Is(err, errNoWrites) || errors.Is(err, ErrNoOutbox) }
