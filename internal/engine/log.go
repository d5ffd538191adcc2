package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

// voice is the state that suppresses repeated log lines.
type voice struct {
	store logs.Outage // the store is down or refuses all requests
	needs logs.Outage // a dependency of the handlers is unavailable
	tally logs.Tally

	unnoted atomic.Pointer[time.Time] // when the note of a stale message last failed

	mu      sync.Mutex // guards letters
	letters map[[16]byte]bool
}

// maxLetters bounds how many letters are remembered.
const maxLetters = 1000

// tells records a dead letter and reports whether to log it. A duplicate of a failed intent, such as a
// producer's resend, has the same letter and is not logged again.
func (v *voice) tells(letter [16]byte, verdict dedup.Verdict) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if verdict == dedup.FailedBefore && v.letters[letter] {
		return false
	}
	if v.letters == nil || len(v.letters) >= maxLetters {
		v.letters = make(map[[16]byte]bool)
	}
	v.letters[letter] = true
	return true
}

// logDeadLetter reports a message that was dead-lettered, with the command that shows it. The reason may hold data, so it is masked.
func (c *Core) logDeadLetter(ctx context.Context, d *delivery, event Event, reason error) {
	id := d.letter.ID()
	if !c.voice.tells(id, event.Verdict) {
		return
	}
	letter := dedup.ClaimID(id).String() // which has the form of a UUID, too
	about := []any{"letter", letter}
	if typed := d.id.Typed; typed != nil && len(typed.TypeNames()) > 0 {
		about = append(about, "type", typed.TypeNames()[0])
	}
	c.logEnd(ctx, d, "message is dead-lettered", event, append(about, "cause", d.causeOf(reason, event.Class)), "dead", "show", letter)
}

// causeOf returns the reason of a letter as the console shows it. A log has more readers, so it gets no word of the message either.
func (d *delivery) causeOf(reason error, class dedup.Class) string {
	texts := append(slices.Collect(maps.Values(d.letter.Metadata)), string(d.letter.Payload))
	if d.id.Typed == nil || d.key.Scope != d.id.Typed.StandIn().Scope { // those words are not the message's
		texts = append(texts, d.key.ID, d.key.Scope)
	}
	return mask.Without(parked.Plainly(parked.Pattern(reason.Error(), class == dedup.ClassInvalidKey)), texts...)
}

// sources returns what an error of the delivery's handler may quote, or nil if that has not run.
func (d *delivery) sources() []string {
	switch {
	case !d.ran:
		return nil
	case d.isCall():
		return []string{d.key.ID, d.key.Scope}
	}
	return []string{d.key.ID, d.key.Scope, string(d.message.Payload)}
}

// quotingError is the error of a nack, with what its text may quote.
type quotingError struct {
	error
	sources []string
}

func (e quotingError) Unwrap() error { return e.error }

// CauseOf returns the error of a nack for a log: masked, and without the words of its message.
func CauseOf(err error) string {
	quoting, _ := errors.AsType[quotingError](err)
	return mask.Without(mask.Line(err.Error(), false), quoting.sources...)
}

// claimInError is how a consumer begins the error of a delivery.
var claimInError = regexp.MustCompile(`^consumer \S+: claim ([0-9a-f-]{36}):`)

// ClaimOf returns the attribute for a log that has the claim of a failed delivery, or nil if its error names none.
func ClaimOf(err error) []any {
	if claim := claimInError.FindStringSubmatch(err.Error()); claim != nil {
		return []any{"claim", claim[1]}
	}
	return nil
}

// logAbandoned reports a message that was acked although it is unknown whether it has taken effect.
func (c *Core) logAbandoned(ctx context.Context, d *delivery, event Event) {
	c.logEnd(ctx, d, "message is abandoned: its outcome is unknown", event, nil, "records", "show", d.claim.ID.String())
}

func (c *Core) logEnd(ctx context.Context, d *delivery, text string, event Event, about []any, next ...string) {
	facts := []any{"consumer", c.config.Name}
	if d.letter.Topic != "" {
		facts = append(facts, "topic", d.letter.Topic)
	}
	facts = append(facts, "class", event.Class)
	if event.Attempts > 0 {
		facts = append(facts, "attempts", event.Attempts)
	}
	if !d.claim.ID.IsZero() {
		facts = append(facts, "claim", d.claim.ID.String())
	}
	facts = append(facts, about...)
	facts = append(facts, c.roles.Next(next...)...)
	c.config.Logger.WarnContext(ctx, text, facts...)
}

// noteStore logs the start and the end of a store outage, given the result of a store call.
func (c *Core) noteStore(ctx context.Context, err error) {
	switch {
	case c.identity.Shadow: // see tellUnclaimed
	case err == nil:
		if took, ends := c.voice.store.Worked(); ends {
			c.config.Logger.InfoContext(ctx, "store can be used again", "consumer", c.config.Name, "after", took)
		}
	case errors.Is(err, store.ErrUnavailable) && !errors.Is(err, context.Canceled):
		if c.voice.store.Failed() {
			c.config.Logger.WarnContext(ctx, "store can't be used: nothing is handled until it can, and no attempt is counted",
				"consumer", c.config.Name, "error", c.named(ctx, err))
		}
	}
}

// named replaces a permission error with one that names the missing privilege. The store has just
// responded, so it can be queried.
func (c *Core) named(ctx context.Context, err error) error {
	if !errors.Is(err, store.ErrNoRights) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookTimeout)
	defer cancel()
	if named := c.roles.Check(ctx, store.UseService); errors.Is(named, store.ErrNoRights) {
		return named
	}
	return err
}

// handlersFailed logs the start of an outage of a handler's dependency; handlersWorked logs its end. Only
// the network error is logged, because the rest may hold data.
func (c *Core) handlersFailed(ctx context.Context, err error) {
	if errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, errNoTransactions) || !c.voice.needs.Failed() {
		return
	}
	facts := []any{"consumer", c.config.Name}
	if fault := unavailable.ConnectionFault(err); fault != nil {
		facts = append(facts, "error", fault)
	}
	c.config.Logger.WarnContext(ctx, "handlers fail since something that they need is unavailable: their messages come back, and no attempt is counted", facts...)
}

func (c *Core) handlersWorked(ctx context.Context) {
	c.outage.over()
	if took, ends := c.voice.needs.Worked(); ends {
		c.config.Logger.InfoContext(ctx, "handlers work again", "consumer", c.config.Name, "after", took)
	}
}

// LogFault logs a fault that may recur with every message, at most once a minute.
func (c *Core) LogFault(ctx context.Context, level slog.Level, text string, about ...any) {
	c.voice.tally.Log(ctx, c.config.Logger, level, text, text, append([]any{"consumer", c.config.Name}, about...)...)
}

// advise adds a hint to a timeout error if the pool is exhausted: each claim holds a connection, so
// handlers that need a second one deadlock.
func (c *Core) advise(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if err == nil || !errors.Is(cause, errHandlerTimeout) && !errors.Is(cause, errBeginTimeout) {
		return err
	}
	switch all := c.roles.AllInUse(); {
	case all == 1:
		return fmt.Errorf("%w: the only connection is in use: does the handler use the pool instead of its claim's transaction?", err)
	case all > 1:
		return fmt.Errorf("%w: all %d connections are in use: does the handler use the pool instead of its claim's transaction?", err, all)
	}
	return err
}

// Setup mistakes are logged once, as early as possible: missing tables and privileges when the router
// starts, and a handler that writes outside its transaction on its first message.

const (
	// tablesMayCome is how long after starting its router a program may create the tables without a warning.
	tablesMayCome = 2 * time.Second
	// lookTimeout bounds the setup checks.
	lookTimeout = 15 * time.Second
)

// CheckSetup starts the setup checks in the background, once. The entrance calls it when a router starts.
func (c *Core) CheckSetup() {
	if c.roles.Watched != nil {
		c.started.Do(func() { go c.lookForTables() })
	}
}

// lookForTables logs missing tables, because an idle program would otherwise look healthy. It returns by
// itself, immediately if the tables exist, and does not repeat what a message has already logged. Outages
// are logged when a message runs into them.
func (c *Core) lookForTables() {
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	switch err := c.checkStore(ctx); {
	case err == nil, errors.Is(err, store.ErrUnavailable), c.identity.Shadow && errors.Is(err, store.ErrNoTables):
		return
	case !errors.Is(err, store.ErrNoTables):
		c.config.Logger.ErrorContext(ctx, "store is not set up for all that is to come; when it is, no restart is needed",
			"consumer", c.config.Name, "error", err)
		return
	}
	c.voice.store.Failed()
	if !deadline.Sleep(ctx, tablesMayCome) {
		return
	}
	if err := c.checkStore(ctx); errors.Is(err, store.ErrNoTables) && c.voice.store.Failed() {
		c.config.Logger.ErrorContext(ctx, "messages wait until the tables are there", "consumer", c.config.Name, "error", err)
	}
}

// warnOfStrayWrites runs after each COMMIT and logs if the store suspects a write outside the transaction.
func (c *Core) warnOfStrayWrites(ctx context.Context, tx store.Batch) {
	if watchful, ok := unitRole[store.Watchful](tx); ok {
		c.warnOfAside(ctx, watchful)
	}
}

func (c *Core) warnOfAside(ctx context.Context, watchful store.Watchful) {
	if seen, remedy := watchful.Aside(); seen != "" {
		c.reports.next.Store(0) // for the doctor
		c.config.Logger.WarnContext(ctx, "handler may write outside of its claim",
			"consumer", c.config.Name, "seen", seen,
			"risk", "after an error or a crash such a write is made again", "next", remedy)
	}
}
