package outbox

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cenkalti/backoff/v5"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// DeadPolicy determines what happens to an ordering key when one of its messages is marked dead.
type DeadPolicy string

const (
	// HoldKey blocks the key's later messages until an operator retries, skips or drops the dead one.
	HoldKey DeadPolicy = "hold"
	// ContinueKey publishes the key's later messages without the dead one.
	ContinueKey DeadPolicy = "continue"
)

// RelayConfig configures a [Relay]. The zero value is ready to use. All relays of an outbox should use
// the same settings.
type RelayConfig struct {
	// PageMessages is the maximum number of messages read from a bucket at once. Larger pages are faster, but more is
	// published again after a crash. From 1 to 10,000; defaults to the sink's preference (see [Pager]), or else 500.
	PageMessages int
	// PageBytes is the size at which a page ends even if it has fewer than PageMessages. With 16
	// buckets, the relay needs 16 times this much memory, plus the sink's buffers. Defaults to 4 MiB.
	PageBytes int
	// LeaseFor is the duration of a bucket's lease, and so how long a relay keeps the bucket if it crashes, or is cut off from the broker. A
	// page is cancelled when the lease is about to expire. It is renewed three times as often. At least 1 s; defaults
	// to 15 s, or to PollMax if that is longer.
	LeaseFor time.Duration
	// PollMax is the longest interval between polls, and so how long a message waits whose commit has not woken the
	// relay. While messages keep arriving, the interval is 5 to 40 ms, within that. From 5 ms to a minute; defaults to 1 s,
	// and on DynamoDB to 2 s.
	PollMax time.Duration
	// NoListen saves the connection on which commits in other processes wake the relay; see [store.Listening]. Their
	// messages then wait for up to PollMax.
	NoListen bool
	// MaxAttempts is the number of failures after which a message is marked dead. A failure counts only if other
	// messages of its topic succeed; otherwise it is an outage of the broker or the topic. Defaults to 10.
	MaxAttempts int
	// RetryMin and RetryMax are the initial and maximum delay between attempts. The delay grows by a
	// factor of 1.5, with jitter. They default to 1 s and 5 min.
	RetryMin, RetryMax time.Duration
	// OnDead is [HoldKey] or [ContinueKey]. Defaults to HoldKey, so that no message of a key
	// overtakes one that was marked dead. A redriven message that is dead never holds its key.
	OnDead DeadPolicy
	// KeepPublished is how long a published message stays in the store at most, counted from its append. It may go
	// sooner, and stays longer while an unpublished one shares its slot. It needs [store.Expiring]. At least a minute;
	// defaults to 24 h. Negative: until about a million more are published.
	KeepPublished time.Duration
	// ShutdownGrace is how long pages in flight may take to finish when Run's context ends. Defaults to 10 s.
	ShutdownGrace time.Duration
	// Tracer creates a span for each published message whose trace is sampled, as a child of the span
	// in which the message was appended. Defaults to none.
	Tracer trace.Tracer
	// OnEvent is called for each [Event], and must return quickly. A panic in it is recovered and
	// logged. Defaults to none.
	OnEvent func(context.Context, Event)
	// Logger receives a warning for each dead message, with the command that shows it, and a line when
	// the broker, a topic or the database becomes unavailable or recovers. Defaults to slog.Default at
	// the time of logging; use slog.New(slog.DiscardHandler) to turn logging off.
	Logger *slog.Logger
}

func (c RelayConfig) withDefaults() RelayConfig {
	orDuration := func(field *time.Duration, value time.Duration) {
		if *field == 0 {
			*field = value
		}
	}
	orInt := func(field *int, value int) {
		if *field == 0 {
			*field = value
		}
	}
	orInt(&c.PageMessages, 500)
	orInt(&c.PageBytes, 4<<20)
	orInt(&c.MaxAttempts, 10)
	orDuration(&c.PollMax, time.Second)
	orDuration(&c.LeaseFor, max(15*time.Second, c.PollMax))
	orDuration(&c.RetryMin, time.Second)
	orDuration(&c.RetryMax, 5*time.Minute)
	orDuration(&c.KeepPublished, defaults.KeepPublished)
	orDuration(&c.ShutdownGrace, 10*time.Second)
	if c.OnDead == "" {
		c.OnDead = HoldKey
	}
	if c.OnEvent == nil {
		c.OnEvent = func(context.Context, Event) {}
	}
	c.Logger = logs.Or(c.Logger)
	return c
}

func (c RelayConfig) validate() error {
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	refuse(c.PageMessages < 1 || c.PageMessages > 10_000, "PageMessages: %d is not from 1 to 10000", c.PageMessages)
	refuse(c.PageBytes < 1, "PageBytes: %d is not positive", c.PageBytes)
	refuse(c.LeaseFor < time.Second, "LeaseFor: %v is less than 1s", c.LeaseFor)
	refuse(c.PollMax < minPoll || c.PollMax > time.Minute, "PollMax: %v is not from %v to 1m", c.PollMax, minPoll)
	refuse(c.MaxAttempts < 1, "MaxAttempts: %d is less than 1", c.MaxAttempts)
	refuse(c.RetryMin < 0 || c.RetryMax < c.RetryMin, "RetryMin, RetryMax: %v and %v are not in order", c.RetryMin, c.RetryMax)
	refuse(c.KeepPublished > 0 && c.KeepPublished < leastKeepPublished, "KeepPublished: %v is less than 1m", c.KeepPublished)
	refuse(c.ShutdownGrace < 0, "ShutdownGrace: %v is negative", c.ShutdownGrace)
	refuse(c.OnDead != HoldKey && c.OnDead != ContinueKey, "OnDead: %q is neither %q nor %q", c.OnDead, HoldKey, ContinueKey)
	return errors.Join(wrong...)
}

type ofSink = destination.Handle

// Relay publishes an outbox's messages through a sink.
type Relay struct {
	forService
	ofSink
	store   store.Outbox
	roles   *roles.Store
	holdups store.HoldupReader // never nil
	retries store.RetryReader  // nil unless the store has both roles
	metered metered.Outbox     // nil unless the store charges for each request
	sink    Sink
	config  RelayConfig
	panics  logs.Tally // of its hook

	restores       servicestate.RestoreWatch
	warnedOfCopies atomic.Bool
}

// NewRelay returns a relay that publishes st through sink. The error names every invalid field of config.
func NewRelay(st store.Outbox, sink Sink, config RelayConfig) (*Relay, error) {
	if st == nil || sink == nil {
		return nil, errors.New("new relay: store or sink: missing")
	}
	if preferring, is := sink.(Pager); is && config.PageMessages == 0 {
		config.PageMessages = preferring.PageMessages()
	}
	found := roles.Of(st)
	if found.Metered != nil && config.PollMax == 0 {
		config.PollMax = metered.PollMax
	}
	config = config.withDefaults()
	if err := errors.Join(config.validate(), refuseHiddenResumer(sink)); err != nil {
		return nil, fmt.Errorf("new relay: %w", err)
	}
	r := &Relay{ofSink: destination.HandleOf(*destination.Behind(sink)), store: st, sink: sink, config: config}
	r.useRoles(found)
	r.forService = metered.HandleOf(r.runAround)
	return r, nil
}

// Backoff between sessions after a database failure. A recovery is noticed within two seconds.
const (
	firstRest   = 100 * time.Millisecond
	longestRest = time.Second
)

// Run publishes until ctx ends, then finishes the pages in flight, releases its buckets and returns
// nil. After a database failure it discards its in-memory cursors and starts over. The only errors it
// returns wrap [store.ErrRestored] or [ErrClosed], or say that an older relay of the store publishes elsewhere.
func (r *Relay) Run(ctx context.Context) error { return r.run(ctx, new(curfew)) }

func (r *Relay) run(ctx context.Context, by *curfew) error {
	rung, stop := r.store.Appended()
	defer stop()
	rest := backoff.NewExponentialBackOff()
	rest.InitialInterval, rest.MaxInterval = firstRest, longestRest
	var id store.RelayID
	_, _ = rand.Read(id[:]) // never fails
	to := newBroker()
	if !by.inCall {
		r.checkStore(ctx)
	}
	for {
		began := time.Now()
		err := r.runSession(ctx, id, rung, to, by)
		if ctx.Err() != nil {
			return nil
		}
		if errors.Is(err, store.ErrRestored) || errors.Is(err, ErrClosed) || errors.Is(err, errElsewhere) {
			return fmt.Errorf("relay: %w", err)
		}
		if errors.Is(err, errCutOff) {
			r.standBy(ctx)
		} else {
			r.tell(ctx, Event{Kind: EventFailed, Bucket: -1, Err: err})
			r.logFailed(ctx, &to.voice.database, err)
		}
		if time.Since(began) > longestRest {
			rest.Reset()
		}
		if !deadline.Sleep(ctx, rest.NextBackOff()) {
			return nil
		}
	}
}

// checkTimeout bounds checkStore, so that an unresponsive database does not block the start.
const checkTimeout = 5 * time.Second

// checkStore logs setup problems early, such as privileges that are needed only after a million messages.
func (r *Relay) checkStore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := r.roles.Check(ctx, store.UseRelay); err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrNoTables) {
		r.config.Logger.ErrorContext(ctx, "outbox: the store is not set up for all that a relay does; when it is, no restart is needed", "error", err)
	}
}
