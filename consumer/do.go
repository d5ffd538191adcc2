package consumer

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/store"
)

// WithSent returns a context that tells [Consumer.Do], [Leased.Do], [Leased.Perform] and the HTTP guard when their request was
// first sent, as SQS's SentTimestamp does. at must be the same for each retry; zero means that it is unknown. Calls within
// their functions inherit it.
//
// It protects like the timestamp of a message: a request does not run if its claim may have been swept, or is distrusted after a
// restore. A leased consumer then has an unknown outcome, and returns [ErrUnresolved]. A transactional one returns [ErrExpired]
// and stores nothing: once you know that the request has had no effect, call it without the time.
func WithSent(ctx context.Context, at time.Time) context.Context {
	if at.Unix() <= 0 { // how brokers encode a missing timestamp
		at = time.Time{}
	}
	return engine.WithSent(ctx, at)
}

// Do runs fn once for key, for a caller that gets the error itself, such as a request or a command line. The context of fn carries
// the claim's transaction, and writes in it commit with the claim.
//
// For a broker's messages use [Consumer.Middleware] or package loop. Do ignores Key, Wants, Fingerprint, Version, Stamp and MaxAttempts of [Config], and
// stores no failure: after [dedup.Permanent] the next call runs fn again. It logs a warning where that matters.
//
// With a nil error, the verdict is Proceed if fn ran and committed, or Replay if an earlier call did.
// Errors include [ErrBusy] after Config.BusyHold, [ErrFailedBefore] if a message with this key is a dead letter, and the error of
// fn, after which nothing is committed and no attempt is counted. Database failures are retried as for messages.
//
// Use [WithSent], or fn runs again if its claim was swept or lost.
func (c *Consumer) Do(ctx context.Context, key dedup.Key, fn func(ctx context.Context) error) (dedup.Verdict, error) {
	c.warnOfIgnored(ctx, Request{})
	verdict, err := c.do(ctx, key, fn)
	if err != nil && c.config.Front == "" && !c.observes() && verdict == dedup.Proceed && dedup.ClassOf(err) == dedup.ClassPermanent {
		c.shared.LogFault(ctx, slog.LevelWarn, "Do keeps nothing of a permanent failure: the next call with its key runs again", "next", adviseDeliver)
	}
	return verdict, err
}

func (c *Consumer) do(ctx context.Context, key dedup.Key, fn func(ctx context.Context) error) (dedup.Verdict, error) {
	result, outcome := c.engine.Handle(ctx, callOf(ctx, Request{Key: key}, func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
		return store.Answer{}, fn(ctx)
	}))
	return result.Verdict, outcome.Err()
}

const adviseDeliver = "for a broker's messages use Middleware or package loop, which have fingerprints, attempts and dead letters"

// warnOfIgnored names the settings that apply only to messages, once. oncebox's own callers have a Front.
func (c *core) warnOfIgnored(ctx context.Context, request Request) {
	if c.config.Front != "" || c.warnedOfIgnored.Load() {
		return
	}
	var ignored []string
	for name, isSet := range map[string]bool{
		"Fingerprint": c.config.Fingerprint != nil && request.Fingerprint == dedup.Fingerprint{},
		"MaxAttempts": c.config.MaxAttempts != defaults.MaxAttempts,
		"Stamp":       c.config.Stamp != nil, "Version": c.config.Version != nil, "Wants": c.config.Wants != nil,
	} {
		if isSet {
			ignored = append(ignored, name)
		}
	}
	if slices.Sort(ignored); !c.warnedOfIgnored.Swap(true) && len(ignored) > 0 {
		c.config.Logger.WarnContext(ctx, "Do ignores settings of its consumer", "consumer", c.config.Name, "settings", strings.Join(ignored, ", "), "next", adviseDeliver)
	}
}

// callOf describes a call to the engine.
func callOf(ctx context.Context, request Request, run engine.Run) engine.Input {
	in := inputOf(ctx, nil, run)
	in.Key, in.Fingerprint, in.Sent = request.Key, request.Fingerprint, engine.SentOf(ctx)
	return in
}

// answering returns the function of a leased call as the engine runs it.
func answering(fn func(ctx context.Context) (store.Answer, error)) engine.Run {
	return func(ctx context.Context, _ store.Tracking) (store.Answer, error) { return fn(ctx) }
}

// Errors that [Consumer.Do] returns when the claim already exists. A message is dead-lettered instead.
var (
	// ErrKeyReused means that the key is held by an intent with another fingerprint. It is [dedup.ErrKeyReused].
	ErrKeyReused = engine.ErrKeyReused
	// ErrFailedBefore means that the intent failed permanently earlier.
	ErrFailedBefore = engine.ErrFailedBefore
	// ErrExpired means that the claim is past its retention, or may have been swept.
	ErrExpired = engine.ErrExpired
)

// ErrBusy means that another delivery is handling the same intent, or that lanes have no room for a leased call. It does
// not count as a failure: the message is redelivered later.
var ErrBusy = engine.ErrBusy

// clocksDiffer exceeds the skew of synchronized clocks, but leaves a call at 23:59:59 in its own day.
const clocksDiffer = 500 * time.Millisecond

// RunOnce runs fn once per time window, however many processes call it. Windows are counted from the Unix
// epoch by the database's clock, so a daily window begins at midnight UTC. A failed run leaves the window
// free for the next caller.
//
// A call in the last half second of a window, or the last tenth of a short one, waits for the next window:
// the caller's clock is assumed to be ahead.
//
// For scheduled jobs use package jobs. RunOnce does not catch up on missed windows, and a long run can
// overlap the next one.
func (c *Consumer) RunOnce(ctx context.Context, job string, window time.Duration, fn func(ctx context.Context) error) (dedup.Verdict, error) {
	if window < time.Second {
		return "", fmt.Errorf("consumer %s: run once: window: %v is shorter than a second", c.config.Name, window)
	}
	if strings.TrimSpace(job) == "" {
		return "", fmt.Errorf("consumer %s: run once: job: is empty", c.config.Name)
	}
	now, err := c.roles.Inbox.Now(ctx)
	if err != nil {
		return "", fmt.Errorf("consumer %s: run once: %w", c.config.Name, err)
	}
	number := now.UnixNano() / int64(window)
	if left := window - time.Duration(now.UnixNano()%int64(window)); left <= min(clocksDiffer, window/10) {
		if !deadline.Sleep(ctx, left) {
			return "", fmt.Errorf("consumer %s: run once: %w", c.config.Name, ctx.Err())
		}
		number++
	}
	return c.do(WithSent(ctx, time.Time{}), dedup.Key{Scope: dedup.Global, ID: dedup.JoinParts(job, window.String(), fmt.Sprint(number))}, fn)
}

// Request is an intent that is passed to [Leased.Do] instead of arriving as a message.
type Request struct {
	// Key identifies the intent; its scope identifies the client. Required.
	Key dedup.Key
	// Fingerprint digests the fields that must be equal under one key. The zero value declares none.
	Fingerprint dedup.Fingerprint
}

// Reply is the result of a [Request].
type Reply struct {
	// Verdict is Proceed if fn ran; a nil error then means that its success is recorded. It is Replay if
	// the intent had already taken effect. Any other verdict is returned with an error.
	Verdict dedup.Verdict
	// Answer is the answer of this or an earlier run of fn, or of a reconciler. It is also set with ErrFailedBefore.
	Answer store.Answer
	// Recorded reports whether this call ended the intent and recorded this answer.
	Recorded bool
}

// Do runs fn once for the request's key, under a lease. It stores the answer for duplicates if fn succeeds
// or returns an error marked by [dedup.Permanent].
//
// Errors: [ErrBusy], with the time to wait in [dedup.DelayOf]; [ErrKeyReused]; [ErrFailedBefore];
// [ErrExpired]; [ErrUnresolved]; [ErrForeignKey]; [store.ErrFlooded]; [dedup.ErrLeaseLost], if another
// owner took over and the result of fn was discarded; store errors; and the error of fn.
//
// Use [WithSent], or fn runs again if its record was swept or lost. Like [Consumer.Do], it ignores the settings that need a
// message, and makes no dead letter: for a broker's messages use [Leased.Middleware] or package loop.
func (l *Leased) Do(ctx context.Context, request Request, fn func(ctx context.Context) (store.Answer, error)) (Reply, error) {
	l.warnOfIgnored(ctx, request)
	result, outcome := l.engine.Handle(ctx, callOf(ctx, request, answering(fn)))
	return Reply(result), outcome.Err()
}

// Lookup returns the stored result for key without running anything. It returns [ErrUnknownKey] if the key
// is unused or, with OwnerBound, belongs to another scope. It returns [ErrBusy] if the intent has not
// ended, with a delay in [dedup.DelayOf] while it is in progress. Other results are as for [Leased.Do].
func (l *Leased) Lookup(ctx context.Context, key dedup.Key) (Reply, error) {
	result, err := l.engine.Lookup(ctx, key)
	return Reply(result), err
}

// ErrUnknownKey means that nothing is stored for a key.
var ErrUnknownKey = engine.ErrUnknownKey

// Perform is like [Leased.Do], for callers that act on the outcome, such as those that compensate only what
// has taken effect. It returns a class, so that they need not inspect this package's errors:
//
//	""              run has taken effect, now or earlier; the answer is the stored one
//	permanent       run failed permanently, now or earlier; its answer is returned. The error names
//	                the calls to providers that have taken effect before that, if any
//	indeterminate   the outcome is unknown; call again after an operator or a reconciler resolves it
//	transient       run failed, perhaps after its effect; call again to continue
//	infrastructure  run was not called, or the store can't confirm the result; call again after
//	                [dedup.DelayOf] the error. The intent may be in flight, the scope over its limit
//	                of new keys, or the database unavailable
//	canceled        run was interrupted, perhaps after its effect; treat it as transient
//	key_reused      the key belongs to another scope; see [LeasedConfig].OwnerBound
//	invalid_key     the key can't be used
//
// An outcome is final: [LeasedConfig].Expired and AfterFailure are ignored, so a rerun needs a new key. In
// observe mode run is called every time, and the class is that of its own error.
func (l *Leased) Perform(ctx context.Context, key dedup.Key, run func(ctx context.Context) (store.Answer, error)) (store.Answer, dedup.Class, error) {
	return l.engine.Perform(ctx, callOf(ctx, Request{Key: key}, answering(run)))
}

// Forestall prevents c from ever running the intent of key, unless it has already taken effect. Call it in
// the compensating handler, on the consumer of the original action. It takes that consumer's claim in the
// handler's transaction:
//
//	never, err := reserving.Forestall(msg.Context(), key)
//	if err != nil || never {
//		return err // nothing was reserved, and nothing will be
//	}
//	// take the reservation back
//
// It returns true if there is no effect. Once the transaction commits there will be none: the intent's message is
// acked as a duplicate. It returns false if the intent has taken effect, or if another message has forestalled it
// before: the claim looks the same, so give all compensations of one intent the same key. While c's handler is running it returns
// [ErrBusy]; return that from your handler to get a redelivery without counting an attempt.
//
// The result is valid only while c keeps its claims; see [Config].Retention. If the intent may be older,
// call [Consumer.MayHaveForgotten] after a true result: the effect may exist although its claim is gone.
//
// key must equal the key that c derives from the intent's message, including its stable time, and both
// consumers must use the same store. In observe mode Forestall claims nothing and returns false.
func (c *Consumer) Forestall(ctx context.Context, key dedup.Key) (bool, error) {
	return c.engine.Forestall(ctx, key)
}

// ErrObserves is returned by [Leased.Forestall] in observe mode, which can't prevent an effect.
var ErrObserves = engine.ErrObserves

// Forestall prevents l from ever running the intent of key, unless it may already have taken effect. It
// needs no transaction and commits immediately.
//
// It returns true if there is no effect and never will be: the record is FAILED, and a later message of the
// intent is acked. It returns false, and leaves the record unchanged, if the intent has taken effect or its
// outcome is unknown. To distinguish these cases, call [Leased.Perform] with the original action: it
// returns the stored answer or follows the [Recovery], which Forestall never does. An intent that has failed or was released counts
// as having no effect even if some of its provider calls have succeeded; the error of Perform names those.
//
// Errors: [ErrBusy] and [store.ErrFlooded], marked by [dedup.NotNow] and with the time to wait in [dedup.DelayOf];
// [ErrForeignKey]; [ErrObserves]; store errors. The call is safe to retry after any of them.
func (l *Leased) Forestall(ctx context.Context, key dedup.Key) (bool, error) {
	return l.engine.Forestall(ctx, key)
}
