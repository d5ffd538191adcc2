package consumer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/consumer/internal/unavailable"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
)

// EventKind is the outcome of a delivery.
type EventKind string

// Each delivery has exactly one outcome. EventObserved (in observe mode) and EventReclaimed (after a
// takeover) are additional events that precede it.
const (
	// EventClaimed: the handler ran and its effect is committed.
	EventClaimed EventKind = "claimed"
	// EventDuplicate: the intent had taken effect before; acked.
	EventDuplicate EventKind = "duplicate"
	// EventIgnored: [Config].Wants has declined the message; acked.
	EventIgnored EventKind = "ignored"
	// EventStale: a higher version of its entity was applied before, see [Config].Version, or an erasure has dropped the
	// message while it was deferred; acked.
	EventStale EventKind = "stale"
	// EventDeferred: earlier messages of its ordering key are deferred, so it was stored behind them; acked.
	EventDeferred EventKind = "deferred"
	// EventBusy: another delivery is working on the intent, or lanes have no room for a leased call; nacked.
	EventBusy EventKind = "busy"
	// EventFailed: the handler failed, or was interrupted; nacked, or deferred and acked.
	EventFailed EventKind = "failed"
	// EventDead: the message was stored as a dead letter; acked.
	EventDead EventKind = "dead"
	// EventUnavailable: the database failed; nacked, not counted.
	EventUnavailable EventKind = "unavailable"
	// EventReclaimed: a record with an unknown outcome was taken over; another event follows.
	EventReclaimed EventKind = "reclaimed"
	// EventLeaseLost: another owner took the record over, and the handler's writes were discarded; nacked.
	EventLeaseLost EventKind = "lease_lost"
	// EventReconciled: a reconciler found that the intent had taken effect; acked.
	EventReconciled EventKind = "reconciled"
	// EventAbandoned: the outcome is unknown, and the recovery path is Abandon; acked.
	EventAbandoned EventKind = "abandoned"
	// EventFlooded: its scope has used too many new keys; nacked, not counted.
	EventFlooded EventKind = "flooded"
	// EventObserved: the verdict or the class shows what Enforce would have done.
	EventObserved EventKind = "observed"
)

// Fault is a problem that occurred during a delivery, regardless of its outcome.
type Fault string

// The faults. The zero Fault is none.
const (
	// FaultUnknownCommit: the response to a COMMIT was lost. The next attempt to claim reveals the result,
	// so the delivery may be reported as a duplicate of its own run.
	FaultUnknownCommit Fault = "unknown_commit"
	// FaultWindowOver: a call or a repeated run was skipped because the provider would no longer recognise its key.
	FaultWindowOver Fault = "window_over"
	// FaultHeartbeat: a lease could not be extended while its handler ran. It may have been extended
	// in time later.
	FaultHeartbeat Fault = "heartbeat"
)

// Event describes the outcome of a delivery, for metrics and traces. It holds no message content.
type Event struct {
	// Kind is the outcome.
	Kind EventKind
	// Consumer is the consumer's name.
	Consumer string
	// ClaimID is the claim's id; zero when the message gave no usable key.
	ClaimID dedup.ClaimID
	// Verdict is the decision on the delivery's claim.
	Verdict dedup.Verdict
	// New reports whether this delivery was the first to claim the intent. It is set only in the final event.
	New bool
	// Class is the class of the failure, if there was one.
	Class dedup.Class
	// Attempts is the number of failed runs so far, if this failure was counted.
	Attempts int
	// Deferred reports whether the message was deferred after this failure, and acked.
	Deferred bool
	// Elapsed is the time since the delivery arrived, waits included.
	Elapsed time.Duration

	// The remaining fields are set only in the final event. Durations are summed over the delivery's retries.

	// Fault is the last problem that occurred during the delivery.
	Fault Fault
	// Claiming is how long it took to get the claim or the lease, or to find it held.
	Claiming time.Duration
	// Waited is how long the delivery waited for another delivery of the same intent.
	Waited time.Duration
	// Running is how long the handler ran; zero when it did not.
	Running time.Duration
	// Committing is how long COMMIT took, or the settlement of a record.
	Committing time.Duration
	// Lanes is the state of the subscription's lanes. Without lanes it is zero, except that deferral brakes too.
	Lanes Lanes
}

// Lanes describes a subscription that handles many ordering keys at once, as one of its deliveries has found it.
type Lanes struct {
	// Oldest is the age of the oldest unfinished message, by its broker's timestamp; zero if it has none.
	Oldest time.Duration
	// Waiting is how many keys wait in memory for a retry.
	Waiting int
	// Filled is the used share of the fullest window, above 0 and up to 1. While it is 1, a partition or a queue is read
	// only as fast as its unfinished messages end.
	Filled float64
	// Braking means that all recent messages have failed, so that only few are tried.
	Braking bool
}

// outcome reports whether k is the final event of a delivery.
func (k EventKind) outcome() bool { return k != EventObserved && k != EventReclaimed }

// journal collects the timings, faults and spans of a delivery.
type journal struct {
	// began is when the delivery arrived.
	began time.Time
	// created means that the claim was taken for the first time, and committed.
	created bool
	// fault is as in [Event].
	fault Fault
	// failed is the event that was reported if the delivery ended in an error, or nil.
	failed *Event

	part  part // under way
	since time.Time
	spent [parts]time.Duration

	span, partSpan trace.Span // nil without a tracer
}

// part is a timed phase of a delivery.
type part int

const (
	atRest part = iota
	claiming
	waiting // for another delivery of the intent
	running
	committing
	parts
)

// spanOf are the names of the parts that have a span.
var spanOf = [parts]string{claiming: "claim", running: "handle", committing: "commit"}

// enter starts a phase and returns a context with its span.
func (c *core) enter(ctx context.Context, d *delivery, next part) context.Context {
	d.part, d.since = next, time.Now()
	if d.span != nil && spanOf[next] != "" {
		ctx, d.partSpan = c.config.Tracer.Start(trace.ContextWithSpan(ctx, d.span), spanOf[next])
	}
	return ctx
}

// errPanicked ends a part that has not returned.
var errPanicked = errors.New("panic")

// leave ends the current phase and records its result.
func (c *core) leave(d *delivery, err error) {
	took := time.Since(d.since)
	d.spent[d.part] += took
	switch {
	case d.part == running:
		raise(&c.reports.slowest, int64(took))
	case d.part == committing && errors.Is(err, store.ErrUnknownOutcome):
		d.fault = FaultUnknownCommit
	}
	d.part = atRest
	if d.partSpan == nil {
		return
	}
	if err != nil {
		class := err.Error()
		if !errors.Is(err, errPanicked) { // whose text holds nothing of the message
			class = string(c.classOf(err))
			d.partSpan.SetAttributes(attribute.String("error.type", class))
		}
		d.partSpan.SetStatus(codes.Error, class)
	}
	d.partSpan.End()
	d.partSpan = nil
}

// event returns an event for the delivery; tell adds the timings.
func (d *delivery) event(kind EventKind) Event {
	return Event{Kind: kind, ClaimID: d.claim.ID, Verdict: d.verdict}
}

// tell reports an event to the span and to OnEvent. A panic in the hook must not affect the message.
func (c *core) tell(ctx context.Context, d *delivery, event Event) {
	defer func() {
		if fault := recover(); fault != nil {
			c.logFault(ctx, slog.LevelError, "OnEvent panicked", "kind", event.Kind)
		}
	}()
	event.Consumer, event.Elapsed = c.config.Name, time.Since(d.began)
	if event.Kind.outcome() {
		if d.part != atRest {
			c.leave(d, errPanicked)
		}
		event.New, event.Fault = d.created, d.fault
		event.Claiming, event.Waited, event.Running, event.Committing = d.spent[claiming], d.spent[waiting], d.spent[running], d.spent[committing]
		c.tellSubscriber(ctx, d, &event)
	}
	if event.Kind == EventStale && d.claim.Entity != [16]byte{} {
		c.tellStale(ctx, d.claim)
	}
	if d.span != nil {
		d.trace(event)
	}
	c.config.OnEvent(ctx, event)
}

// tellSubscriber gives a delivery's outcome to its subscriber and to its brake, and adds the state of its lanes.
func (c *core) tellSubscriber(ctx context.Context, d *delivery, event *Event) {
	from := d.origin
	if from == nil || c.identity.Shadow || !isOutermost(ctx) {
		return
	}
	outcome := flow.Neutral
	switch {
	case event.Kind == EventClaimed:
		outcome = flow.Worked
	case event.Kind == EventFailed && event.Class != dedup.ClassCanceled, event.Deferred:
		outcome = flow.Failed
	}
	from.Tell(outcome)
	if from.Brake == nil {
		return
	}
	line := from.Brake.Note(d.claim.ID, outcome)
	if line == flow.BrakeOn {
		c.config.Logger.WarnContext(ctx, line, "consumer", c.config.Name)
	} else if line != "" {
		c.config.Logger.InfoContext(ctx, line, "consumer", c.config.Name)
	}
	event.Lanes.Braking = from.Brake.On()
	c.reports.noteBrake(event.Lanes.Braking, line != "")
	if lanes := from.Lanes; lanes != nil {
		event.Lanes.Waiting, event.Lanes.Filled = lanes.Waiting, lanes.Filled
		if !lanes.Floor.IsZero() {
			event.Lanes.Oldest = max(time.Since(lanes.Floor), 0)
		}
	}
}

// traceMessage starts a message's span as a child of the span in ctx, or else of the one in its metadata.
func (c *core) traceMessage(ctx context.Context, d *delivery, msg *message.Message) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	if !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier(msg.Metadata))
	}
	about := []attribute.KeyValue{
		attribute.String("messaging.operation.name", "process"),
		attribute.String("messaging.operation.type", "process"),
	}
	if topic := message.SubscribeTopicFromCtx(ctx); topic != "" {
		about = append(about, attribute.String("messaging.destination.name", topic))
	}
	if d.source != "" {
		about = append(about, attribute.String("messaging.system", d.source))
	}
	return c.traceDelivery(ctx, d, trace.SpanKindConsumer, about...)
}

// apart returns ctx without its span: each message of a batch is in a trace of its own.
func (c *core) apart(ctx context.Context) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	return trace.ContextWithSpan(ctx, nil)
}

// traceCall starts the span of a call that has no message.
func (c *core) traceCall(ctx context.Context, d *delivery) context.Context {
	if c.config.Tracer == nil {
		return ctx
	}
	return c.traceDelivery(ctx, d, trace.SpanKindInternal)
}

// traceDelivery begins a span that ends with the delivery's outcome.
func (c *core) traceDelivery(ctx context.Context, d *delivery, kind trace.SpanKind, about ...attribute.KeyValue) context.Context {
	ctx, d.span = c.config.Tracer.Start(ctx, "process "+c.config.Name, trace.WithSpanKind(kind),
		trace.WithAttributes(attribute.String("oncebox.consumer", c.config.Name)), trace.WithAttributes(about...))
	return ctx
}

// trace adds an event to the delivery's span, and ends the span if the event is final.
//
// Invariant: spans never contain error texts, which may quote the message.
func (d *delivery) trace(event Event) {
	about := make([]attribute.KeyValue, 0, 6)
	add := func(name, value string) {
		if value != "" {
			about = append(about, attribute.String(name, value))
		}
	}
	add("oncebox.verdict", string(event.Verdict))
	add("oncebox.fault", string(event.Fault))
	add("error.type", string(event.Class))
	if event.Attempts > 0 {
		about = append(about, attribute.Int("oncebox.attempts", event.Attempts))
	}
	if !event.Kind.outcome() {
		d.span.AddEvent(string(event.Kind), trace.WithAttributes(about...))
		return
	}
	add("oncebox.outcome", string(event.Kind))
	if !event.ClaimID.IsZero() {
		add("oncebox.claim", event.ClaimID.String())
	}
	d.span.SetAttributes(about...)
	if event.Class != "" || event.Kind == EventLeaseLost {
		d.span.SetStatus(codes.Error, cmp.Or(string(event.Class), string(event.Kind)))
	}
	d.span.End()
}

// endForRedelivery ends the span of a batched delivery that will be redelivered.
func (d *delivery) endForRedelivery() {
	if d.span != nil {
		d.span.AddEvent("comes again")
		d.span.End()
	}
}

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

// logDeadLetter reports a message that was dead-lettered, with the command that shows it. The reason is not
// logged: it may hold data.
func (c *core) logDeadLetter(ctx context.Context, d *delivery, event Event) {
	id := d.letter.ID()
	if !c.voice.tells(id, event.Verdict) {
		return
	}
	letter := dedup.ClaimID(id).String() // which has the form of a UUID, too
	c.logEnd(ctx, d, "message is dead-lettered", event, []any{"letter", letter}, "dead", "show", letter)
}

// logAbandoned reports a message that was acked although it is unknown whether it has taken effect.
func (c *core) logAbandoned(ctx context.Context, d *delivery, event Event) {
	c.logEnd(ctx, d, "message is abandoned: its outcome is unknown", event, nil, "records", "show", d.claim.ID.String())
}

func (c *core) logEnd(ctx context.Context, d *delivery, text string, event Event, about []any, next ...string) {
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
	facts = append(facts, c.roles.next(next...)...)
	c.config.Logger.WarnContext(ctx, text, facts...)
}

// noteStore logs the start and the end of a store outage, given the result of a store call.
func (c *core) noteStore(ctx context.Context, err error) {
	switch {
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
func (c *core) named(ctx context.Context, err error) error {
	if !errors.Is(err, store.ErrNoRights) {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookTimeout)
	defer cancel()
	if named := c.roles.checker.Check(ctx, store.UseService); errors.Is(named, store.ErrNoRights) {
		return named
	}
	return err
}

// handlersFailed logs the start of an outage of a handler's dependency; handlersWorked logs its end. Only
// the network error is logged, because the rest may hold data.
func (c *core) handlersFailed(ctx context.Context, err error) {
	if errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, errNoTransactions) || !c.voice.needs.Failed() {
		return
	}
	facts := []any{"consumer", c.config.Name}
	if fault := unavailable.ConnectionFault(err); fault != nil {
		facts = append(facts, "error", fault)
	}
	c.config.Logger.WarnContext(ctx, "handlers fail since something that they need is unavailable: their messages come back, and no attempt is counted", facts...)
}

func (c *core) handlersWorked(ctx context.Context) {
	c.outage.over()
	if took, ends := c.voice.needs.Worked(); ends {
		c.config.Logger.InfoContext(ctx, "handlers work again", "consumer", c.config.Name, "after", took)
	}
}

// logFault logs a fault that may recur with every message.
func (c *core) logFault(ctx context.Context, level slog.Level, text string, about ...any) {
	c.voice.tally.Log(ctx, c.config.Logger, level, text, text, append([]any{"consumer", c.config.Name}, about...)...)
}

// advise adds a hint to a timeout error if the pool is exhausted: each claim holds a connection, so
// handlers that need a second one deadlock.
func (c *core) advise(ctx context.Context, err error) error {
	cause := context.Cause(ctx)
	if err == nil || !errors.Is(cause, errHandlerTimeout) && !errors.Is(cause, errBeginTimeout) {
		return err
	}
	switch all := c.roles.advising.AllInUse(); {
	case all == 1:
		return fmt.Errorf("%w: the only connection is in use: does the handler use the pool instead of its claim's transaction?", err)
	case all > 1:
		return fmt.Errorf("%w: all %d connections are in use: does the handler use the pool instead of its claim's transaction?", err, all)
	}
	return err
}

const (
	// reportEvery is often enough to see that a consumer falls behind, and costs nothing.
	reportEvery = time.Minute
	// reportTimeout is how long a report may delay a delivery.
	reportTimeout = time.Second
	// The pauses before the retries of a failed report double from the first to the last. A consumer is never closed, so
	// they must end by themselves.
	firstReportPause, lastReportPause = 250 * time.Millisecond, 128 * time.Second
	// reportRetryTimeout is longer than reportTimeout, since no delivery waits for a retry.
	reportRetryTimeout = 5 * time.Second
)

// process identifies this process in its reports.
var process = sync.OnceValue(func() (id [16]byte) {
	_, _ = rand.Read(id[:]) // never fails
	return id
})

// reports periodically sends a consumer's settings and progress to the store; see [store.Watched].
type reports struct {
	settings store.Settings // without the fields that come from deliveries
	since    time.Time

	outlived atomic.Bool                    // it has warned that the topic keeps messages longer
	stored   atomic.Bool                    // the store has taken one
	latest   atomic.Pointer[store.Settings] // of the one report that may be retried

	next    atomic.Int64 // when the next is due, as time.Duration after since
	braked  atomic.Int64 // when a delivery last found a brake on, likewise; 0 for not since one has ended
	slowest atomic.Int64 // longest handler run since the last report, as time.Duration
	oldest  atomic.Int64 // least stamp − (arrival − since) since the last report, in Unix microseconds; 0 for none
}

func newReports(config Config) *reports {
	var types []string
	for _, name := range slices.Sorted(maps.Keys(config.Types)) {
		types = append(types, name+"\t"+config.Types[name])
	}
	return &reports{since: time.Now(), settings: store.Settings{
		Path: "transactional", Front: config.Front, Retention: config.Retention, Horizon: config.Horizon,
		HandlerTimeout: config.HandlerTimeout, Concurrency: config.Concurrency,
		StableTime: timed(config.Key), Fingerprint: config.Fingerprint != nil,
		Types: strings.Join(types, "\n"),
	}}
}

// noteBrake records the state of a subscription's brake. A change makes a report due.
func (r *reports) noteBrake(on, changed bool) {
	switch {
	case on:
		r.braked.Store(int64(max(time.Since(r.since), 1)))
	case changed:
		r.braked.Store(0)
	}
	if changed {
		r.next.Store(0)
	}
}

// braking reports whether a brake was on lately. A subscription that ends takes its brake with it.
func (r *reports) braking() bool {
	at := r.braked.Load()
	return at != 0 && time.Since(r.since)-time.Duration(at) < 2*reportEvery
}

// lease adds what only a leased consumer has.
func (r *reports) lease(config LeasedConfig, of store.Inbox) {
	r.settings.Path, r.settings.Lease, r.settings.NoHeartbeat = "leased", config.Lease, config.NoHeartbeat
	r.settings.Recovery = string(config.Recovery.path)
	r.settings.Answers, r.settings.Sealed = string(config.Answers.Policy), seal.Encrypts(config.Answers.Encryption)
	if st, tells := of.(interface{ Encrypts() bool }); tells && st.Encrypts() {
		r.settings.Sealed = true
	}
}

// report sends a report if one is due. It runs before a delivery claims, while that holds no connection.
// A service knows a deployment only by its reports, so neither a failed one nor the first waits for another delivery.
func (c *core) report(ctx context.Context, d *delivery) {
	r := c.reports
	if c.roles.watched == nil || d.due() != nil { // a retry says nothing about the broker's backlog
		return
	}
	now, due := d.began.Sub(r.since).Truncate(time.Microsecond), r.next.Load()
	if !d.stamp.IsZero() {
		lower(&r.oldest, d.stamp.Add(-now).UnixMicro())
	}
	if lanes := d.lanes(); lanes != nil && !d.stamp.IsZero() && !lanes.Floor.IsZero() { // a reread begins there
		lower(&r.oldest, lanes.Floor.Add(-now).UnixMicro())
	}
	if int64(now) < due {
		return
	}
	outage := c.pause.pending()
	if outage && r.stored.Load() || !r.next.CompareAndSwap(due, int64(now+reportEvery)) {
		return
	}
	if keeps := horizon.Of(ctx); keeps >= c.config.Retention && !r.outlived.Swap(true) {
		c.config.Logger.WarnContext(ctx, "the topic keeps messages for longer than their claims", "consumer", c.config.Name, "keeps", horizon.Text(keeps),
			"retention", c.config.Retention.String(), "risk", "older messages can't be recognised if they are replayed; see Config.Expired",
			"next", "raise Config.Retention, or lower the topic's")
	}
	settings, front := r.settings, "calls"
	if d.letter != nil || d.from != nil {
		front = "messages"
	}
	settings.Front, settings.Broker = cmp.Or(settings.Front, front), d.source
	settings.Topics, settings.Braking = c.places.Topics(), r.braking()
	settings.Fingerprint = settings.Fingerprint || d.comparesContent()
	r.latest.Store(&settings)

	if !outage {
		err := c.sendReport(ctx, settings, now, reportTimeout)
		if err == nil {
			return
		}
		c.config.Logger.DebugContext(ctx, "store takes no report", "consumer", c.config.Name, "error", err)
	}
	c.retryReport(&settings, now, firstReportPause)
}

// retryReport sends a report after a pause, and again after longer ones, until it is stored or a newer one replaces it.
// It leaves out the tries that fall into an outage.
func (c *core) retryReport(settings *store.Settings, asOf, after time.Duration) {
	time.AfterFunc(after, func() {
		if c.reports.latest.Load() != settings {
			return
		}
		failed := c.pause.pending() || c.sendReport(context.Background(), *settings, asOf, reportRetryTimeout) != nil
		if failed && after < lastReportPause {
			c.retryReport(settings, asOf, 2*after)
		}
	})
}

// sendReport stores the settings with the progress since the last report, which is kept for the next if that fails. asOf
// is when its delivery arrived, after reports.since. A later time would tell the sweeper of progress that was not made.
func (c *core) sendReport(ctx context.Context, settings store.Settings, asOf, timeout time.Duration) error {
	r := c.reports
	oldest, slowest := r.oldest.Swap(0), r.slowest.Swap(0)
	report := store.Report{Process: process(), Consumer: c.identity, Clock: time.Now(), Slowest: time.Duration(slowest), Settings: settings}
	if oldest != 0 {
		report.Stamp = time.UnixMicro(oldest).Add(asOf) // idle time between messages is not lag
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := c.roles.watched.ReportConsumer(ctx, report); err != nil {
		lower(&r.oldest, oldest)
		raise(&r.slowest, slowest)
		return err
	}
	r.stored.Store(true)
	return nil
}

// lower sets least to value if value is smaller; 0 means unset.
func lower(least *atomic.Int64, value int64) {
	for seen := least.Load(); value != 0 && (seen == 0 || value < seen); seen = least.Load() {
		if least.CompareAndSwap(seen, value) {
			return
		}
	}
}

// raise sets most to value if value is larger.
func raise(most *atomic.Int64, value int64) {
	for seen := most.Load(); value > seen; seen = most.Load() {
		if most.CompareAndSwap(seen, value) {
			return
		}
	}
}

// Setup mistakes are logged once, as early as possible: missing tables and privileges when the router
// starts, and a handler that writes outside its transaction on its first message.

const (
	// tablesMayCome is how long after starting its router a program may create the tables without a warning.
	tablesMayCome = 2 * time.Second
	// lookTimeout bounds the setup checks.
	lookTimeout = 15 * time.Second
)

// newPlace returns the place of a handler that is being wrapped. A router's first call starts the setup check.
func (c *core) newPlace() *routercheck.Place {
	at := c.places.Enter()
	if c.roles.watched != nil && at.OfRouter() {
		c.started.Do(func() { go c.lookForTables() })
	}
	return at
}

// lookForTables logs missing tables, because an idle program would otherwise look healthy. It returns by
// itself, immediately if the tables exist, and does not repeat what a message has already logged. Outages
// are logged when a message runs into them.
func (c *core) lookForTables() {
	ctx, cancel := context.WithTimeout(context.Background(), lookTimeout)
	defer cancel()
	switch err := c.roles.checkSetup(ctx); {
	case err == nil, errors.Is(err, store.ErrUnavailable):
		return
	case !errors.Is(err, store.ErrNoTables):
		c.config.Logger.ErrorContext(ctx, "store is not set up for all that is to come; when it is, no restart is needed",
			"consumer", c.config.Name, "error", err)
		return
	}
	c.voice.store.Failed()
	if hold(ctx, tablesMayCome) != nil {
		return
	}
	if err := c.roles.checkSetup(ctx); errors.Is(err, store.ErrNoTables) && c.voice.store.Failed() {
		c.config.Logger.ErrorContext(ctx, "messages wait until the tables are there", "consumer", c.config.Name, "error", err)
	}
}

// warnOfStrayWrites runs after each COMMIT and logs if the store suspects a write outside the transaction.
func (c *core) warnOfStrayWrites(ctx context.Context, tx store.Batch) {
	watchful, is := unitRole[store.Watchful](tx)
	if !is {
		return
	}
	if seen, remedy := watchful.Aside(); seen != "" {
		c.reports.next.Store(0) // for the doctor
		c.config.Logger.WarnContext(ctx, "handler may write outside of its claim",
			"consumer", c.config.Name, "seen", seen,
			"risk", "after an error or a crash such a write is made again", "next", remedy)
	}
}
