package dedup

import (
	"context"
	"errors"
	"time"
)

// Class is the kind of a failure. It determines what happens to the message.
type Class string

// The classes of failure. Only ClassTransient counts as an attempt of the message.
const (
	// ClassTransient: the handler failed and may succeed later; counted, nacked.
	ClassTransient Class = "transient"
	// ClassPermanent: the handler said that no retry can help; dead letter.
	ClassPermanent Class = "permanent"
	// ClassExhausted: transient failures reached the allowed attempts; dead letter.
	ClassExhausted Class = "exhausted"
	// ClassIndeterminate: the outcome of an outside effect is unknown; parked.
	ClassIndeterminate Class = "indeterminate"
	// ClassInfrastructure: any database or the connection to it failed, or [NotNow] marks the error; never the
	// message's fault, not counted.
	ClassInfrastructure Class = "infrastructure"
	// ClassCanceled: the run was cancelled from outside, as by a shutdown; not counted.
	ClassCanceled Class = "canceled"
	// ClassKeyReused: the key came with another fingerprint; quarantined.
	ClassKeyReused Class = "key_reused"
	// ClassInvalidKey: the message gave no usable key; quarantined.
	ClassInvalidKey Class = "invalid_key"
	// ClassExpired: the claim is past its retention, or may have been forgotten since: it is unknown
	// whether the message was handled; quarantined.
	ClassExpired Class = "expired"
)

// Counted reports whether a failure of this class uses up an attempt.
func (c Class) Counted() bool { return c == ClassTransient }

// Final reports whether a failure of this class dead-letters the message.
func (c Class) Final() bool {
	switch c {
	case ClassPermanent, ClassExhausted, ClassIndeterminate, ClassKeyReused, ClassInvalidKey, ClassExpired:
		return true
	}
	return false
}

// After returns the class after the given number of failed attempts: ClassTransient becomes ClassExhausted at
// maxAttempts.
func (c Class) After(attempts, maxAttempts int) Class {
	if c == ClassTransient && attempts >= maxAttempts {
		return ClassExhausted
	}
	return c
}

// Permanent marks err as one that no retry can fix: the message is dead-lettered and
// its claim recorded as FAILED. A nil err stays nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{err}
}

// RetryAfter marks err as transient and asks that the next try come no sooner than delay
// from now. A delay of zero or less leaves the default delay. A nil err stays nil.
func RetryAfter(err error, delay time.Duration) error {
	if err == nil {
		return nil
	}
	return &retryAfterError{err, delay}
}

// NoEffect marks err as a failure without any effect outside the database, so that a leased action may simply run
// again. Unmarked errors go to the action's recovery path. Use it only when certain: the request was never sent, or
// was refused before anything was done. A nil err stays nil.
func NoEffect(err error) error {
	if err == nil {
		return nil
	}
	return &noEffectError{err}
}

// NotNow marks err as not the message's fault: it cannot be handled now or here, for example because another process
// holds a resource it needs. The message is redelivered, and no attempt is counted. A nil err stays nil.
func NotNow(err error) error {
	if err == nil {
		return nil
	}
	return &notNowError{err}
}

// HadNoEffect reports whether [NoEffect] marks err or what it wraps.
func HadNoEffect(err error) bool {
	_, marked := errors.AsType[*noEffectError](err)
	return marked
}

// DelayOf returns the delay that [RetryAfter] asked for somewhere in err, else zero.
func DelayOf(err error) time.Duration {
	if asked, ok := errors.AsType[*retryAfterError](err); ok && asked.delay > 0 {
		return asked.delay
	}
	return 0
}

// ClassOf classifies a handler's error by the error alone. Stores refine ClassTransient, because they recognise
// database errors.
func ClassOf(err error) Class {
	if _, ok := errors.AsType[*permanentError](err); ok {
		return ClassPermanent
	}
	if _, ok := errors.AsType[*notNowError](err); ok {
		return ClassInfrastructure
	}
	if errors.Is(err, context.Canceled) {
		return ClassCanceled
	}
	return ClassTransient
}

type permanentError struct{ err error }

func (e *permanentError) Error() string { return e.err.Error() }
func (e *permanentError) Unwrap() error { return e.err }

type noEffectError struct{ err error }

func (e *noEffectError) Error() string { return e.err.Error() }
func (e *noEffectError) Unwrap() error { return e.err }

type notNowError struct{ err error }

func (e *notNowError) Error() string { return e.err.Error() }
func (e *notNowError) Unwrap() error { return e.err }

type retryAfterError struct {
	err   error
	delay time.Duration
}

func (e *retryAfterError) Error() string { return e.err.Error() }
func (e *retryAfterError) Unwrap() error { return e.err }
