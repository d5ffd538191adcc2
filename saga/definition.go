package saga

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
)

// Defaults of a [Definition].
const (
	// defaultTimeout is the default of [Step.Timeout] for local actions. It is ample for a transaction.
	defaultTimeout = 30 * time.Second
	// defaultAnswerTimeout is the default of [Step.Timeout] for commands. It is ample for a healthy service.
	defaultAnswerTimeout = 15 * time.Minute
)

// Definition describes a saga as a sequence of steps with their compensations. T is the saga's data. It is stored as
// JSON, in clear unless the store encrypts, so it should hold references instead of secrets.
//
// Values that a step does not touch are preserved exactly, including large numbers and fields that T lacks. Read large
// numbers as int64 or json.Number, because float64 rounds them. What would not come back from JSON as it is, such as
// an unexported field, an error or invalid UTF-8, is refused. Tag a field `json:"-"` if later steps don't need it.
type Definition[T any] struct {
	// Name is the saga's stable name, at most 128 bytes. It is part of each instance's identity.
	// Required.
	Name string
	// Version is the definition's version; raise it when the steps change. An instance of an older version keeps its
	// definition if the [Runner] has that too. Otherwise it continues under this one if its steps so far are a prefix
	// of Steps, and is parked if not. Defaults to 1.
	Version int
	// Steps are done in this order, and undone in reverse. Required.
	Steps []Step[T]
	// RolledBack runs last when an instance turns back, also if no step was done. It is the compensation of a step "rolled-back"
	// that comes before the others, with the default Retry. A local run may take 30 s, and at most half the runner's Lease. Raise
	// Version when you add it. Defaults to none.
	RolledBack Action[T]
	// Retention is how long an instance is kept after it ends, so that a repeated Start finds it. It must exceed the
	// longest delay after which a start can be repeated. Defaults to 30 days.
	//
	// An instance that starts again under the same key has the same provider keys, which protects after a restore. It has
	// new provider keys if Retention is shorter than the provider's window.
	Retention time.Duration
	// LastingKeys gives that protection to a saga in an upgraded database; see docs/upgrading.md#sagas. Otherwise such a saga keeps its
	// provider keys, which name the time at which an instance began. Set it only if no other database with the same namespace
	// and provider account starts the saga under the same key: the provider would take the second payment for a repeat.
	// It applies to instances that start afterwards. Defaults to false; other sagas have lasting keys anyway.
	LastingKeys bool
	// Fingerprint names the fields of the data, by JSON path, that must be equal when Start is repeated with the same
	// key. Its Action defaults to Name. Defaults to all of the data, so list the fields if the data has the present time or a random ID.
	Fingerprint dedup.Schema
	// MaxDataBytes bounds the data in JSON, up to 64 MiB. Start refuses more, and a step that makes more parks the
	// instance. Each step reads and writes all of the data. The consumer of a [Leased] action needs an Answers.MaxBytes
	// above it. Defaults to 1,000,000.
	MaxDataBytes int
}

// Step is a step of a saga. Set exactly one of Compensate, Pivot and NoCompensation. The last step needs none of them,
// nor does one that waits for an event, and steps after a pivot must have none.
type Step[T any] struct {
	// Name is the step's stable name, at most 64 bytes. Required.
	Name string
	// Do is the step's action. Required.
	Do Action[T]
	// Compensate undoes the effect. A step that was not done is not undone.
	Compensate Action[T]
	// Pivot marks the point of no return. Once this step is done nothing is compensated: later steps are retried until
	// they succeed or an operator decides.
	Pivot bool
	// NoCompensation is the reason why the step needs no compensation, for example that it only reads.
	NoCompensation string
	// Retry is the retry policy for failed runs.
	Retry Retry
	// Timeout limits each run of a local action, or the wait for a command's answer. A local run that times out counts
	// as a failed attempt. When an answer is overdue, the saga turns back; if it can't, the timeout is at least 15 min
	// and parks it. Defaults to 30 s, or 15 min for commands. A leased action uses its consumer's HandlerTimeout.
	// A step that waits for an event must set it. Its compensation has the default.
	Timeout time.Duration
	// Ask is for a step that waits for an event, which another service may hold up. When the Timeout is over, it asks the event's source,
	// such as the payment provider. If that says happened, the step is done with the changes to data, and the event is acked when it
	// comes. If not, the saga turns back.
	//
	// An error means that the answer is unknown. Ask is then called again until the Timeout has passed once more, for at least 10 s and at most
	// 15 min. Then the instance is parked, and still takes its event. A call has 30 s, no transaction, and must only read. Optional.
	Ask func(ctx context.Context, data *T) (happened bool, err error)
}

// Retry is a step's retry policy. Database failures do not count as attempts, and neither does finding the action in
// progress elsewhere.
type Retry struct {
	// MaxAttempts is the number of failed runs after which the saga turns back. While compensating or after a pivot,
	// the limit is three times as high, and the instance is then parked. Defaults to 10.
	MaxAttempts int
	// First is the delay before the first retry. It doubles, with jitter, up to Longest. They default to 100 ms and 1
	// min: ten runs take about a minute, and thirty about 20 minutes.
	First, Longest time.Duration
}

func (r Retry) withDefaults() Retry {
	if r.MaxAttempts == 0 {
		r.MaxAttempts = 10
	}
	if r.First == 0 {
		r.First = 100 * time.Millisecond
	}
	if r.Longest == 0 {
		r.Longest = max(time.Minute, r.First)
	}
	return r
}

func (d Definition[T]) withDefaults() Definition[T] {
	if d.Version == 0 {
		d.Version = 1
	}
	if d.Retention == 0 {
		d.Retention = defaults.SagaRetention
	}
	if d.MaxDataBytes == 0 {
		d.MaxDataBytes = store.MaxSagaDataBytes
	}
	if d.Fingerprint.Action == "" {
		d.Fingerprint.Action = d.Name
	}
	steps := make([]Step[T], len(d.Steps))
	for i, step := range d.Steps {
		steps[i] = step.withDefaults()
	}
	d.Steps = steps
	return d
}

func (s Step[T]) withDefaults() Step[T] {
	s.Retry = s.Retry.withDefaults()
	if s.Timeout == 0 && s.Do.event() == nil {
		s.Timeout = s.Do.kind.timeout()
	}
	return s
}

// timeout returns the default of [Step].Timeout.
func (k kind) timeout() time.Duration {
	if k == commanded {
		return defaultAnswerTimeout
	}
	return defaultTimeout
}

// validate returns an error that names every invalid field.
func (d Definition[T]) validate() error {
	var wrong []error
	if d.Name == "" || len(d.Name) > dedup.MaxScopeBytes {
		wrong = append(wrong, fmt.Errorf("Name: %d bytes, want 1 to %d", len(d.Name), dedup.MaxScopeBytes))
	}
	if d.Version < 1 {
		wrong = append(wrong, fmt.Errorf("Version: %d is less than 1", d.Version))
	}
	if d.Retention <= 0 {
		wrong = append(wrong, fmt.Errorf("Retention: %v is not positive", d.Retention))
	}
	if d.MaxDataBytes < 1 || d.MaxDataBytes > store.LargestSagaDataBytes {
		wrong = append(wrong, fmt.Errorf("MaxDataBytes: %d is not from 1 to %d", d.MaxDataBytes, store.LargestSagaDataBytes))
	}
	if err := d.Fingerprint.Validate(); len(d.Fingerprint.Fields) > 0 && err != nil {
		wrong = append(wrong, fmt.Errorf("Fingerprint: %w", err))
	}
	if len(d.Steps) == 0 {
		wrong = append(wrong, errors.New("Steps: missing"))
	}
	if err := errors.Join(d.RolledBack.validateUndoing(), d.RolledBack.checkRoom(d.MaxDataBytes)); err != nil {
		wrong = append(wrong, fmt.Errorf("RolledBack: %w", err))
	}
	names, committed := map[string]bool{rolledBack: d.RolledBack.kind != ""}, false
	for i, step := range d.Steps {
		room := errors.Join(step.Do.checkRoom(d.MaxDataBytes), step.Compensate.checkRoom(d.MaxDataBytes))
		if err := errors.Join(step.validate(), room, step.checkWayBack(committed, i == len(d.Steps)-1)); err != nil {
			wrong = append(wrong, fmt.Errorf("Steps[%d] %q: %w", i, step.Name, err))
		}
		if names[step.Name] {
			wrong = append(wrong, fmt.Errorf("Steps[%d] %q: Name: is another step's", i, step.Name))
		}
		names[step.Name], committed = true, committed || step.Pivot
	}
	return errors.Join(wrong...)
}

// keeps refuses what exceeds the limits of the store, if it states any.
func (d Definition[T]) keeps(st Store) error {
	bounded := roles.Of(st).Bounded
	if bounded == nil {
		return nil
	}
	var wrong []error
	bounds := bounded.Bounds()
	if bounds.ValueBytes > 0 && d.MaxDataBytes > bounds.ValueBytes {
		wrong = append(wrong, fmt.Errorf("MaxDataBytes: %d is more than %d, the store's limit", d.MaxDataBytes, bounds.ValueBytes))
	}
	for i, step := range d.Steps {
		if bounds.Handler > 0 && step.Timeout > bounds.Handler && (step.Do.kind == local || step.Compensate.kind == local && step.Do.event() == nil) {
			wrong = append(wrong, fmt.Errorf("Steps[%d] %q: Timeout: %v is longer than %v, the store's limit for a transaction", i, step.Name, step.Timeout, bounds.Handler))
		}
	}
	return errors.Join(wrong...)
}

func (s Step[T]) validate() error {
	var wrong []error
	refuse := func(is bool, format string, args ...any) {
		if is {
			wrong = append(wrong, fmt.Errorf(format, args...))
		}
	}
	refuse(!address.IsName(s.Name), "Name: want 1 to 64 bytes of letters, digits, '_', '-' and '.'")
	refuse(s.Do.kind == "", "Do: missing")
	if err := s.Do.validate(); err != nil {
		refuse(true, "Do: %w", err)
	}
	if err := s.Compensate.validateUndoing(); err != nil {
		refuse(true, "Compensate: %w", err)
	}
	refuse(s.Do.kind == commanded && s.Do.event() == nil && s.Compensate.kind != "" && s.Compensate.kind != commanded,
		"Compensate: the service that has done a command must undo it: use Command")
	refuse(s.Retry.MaxAttempts < 1, "Retry.MaxAttempts: %d is less than 1", s.Retry.MaxAttempts)
	refuse(s.Retry.First < 0 || s.Retry.Longest < s.Retry.First, "Retry.First, Longest: %v and %v are not in order", s.Retry.First, s.Retry.Longest)
	refuse(s.Timeout == 0, "Timeout: missing: how long may the step wait for its event?")
	refuse(s.Ask != nil && s.Do.event() == nil, "Ask: only a step that waits for an event has a source to ask")
	refuse(s.Timeout < 0, "Timeout: %v is negative", s.Timeout)
	return errors.Join(wrong...)
}

// checkWayBack validates a step's compensation. committed is set for steps after a pivot, and last for the final step,
// after which nothing can fail.
func (s Step[T]) checkWayBack(committed, last bool) error {
	said := 0
	for _, is := range []bool{s.Compensate.kind != "", s.Pivot, s.NoCompensation != ""} {
		if is {
			said++
		}
	}
	switch {
	case said > 1:
		return errors.New("Compensate, Pivot, NoCompensation: more than one is set")
	case committed && said > 0:
		return errors.New("Compensate, Pivot, NoCompensation: comes after a pivot, from where there is only forward")
	case said == 0 && !committed && !last && s.Do.event() == nil:
		return errors.New("Compensate: missing: if a later step fails, what undoes this one? Use Pivot when nothing can, or NoCompensation with the reason when nothing need")
	}
	return nil
}
