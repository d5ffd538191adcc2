package engine

import (
	"errors"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
)

// ErrUnwanted is how an entrance says that a message is not for this consumer. The message is acked without a claim.
var ErrUnwanted = errors.New("message is not for this consumer")

// Package consumer exports those that callers must match under the same names, with their meanings.
var (
	ErrBusy         = errors.New("another delivery is working on this intent")
	ErrKeyReused    = dedup.ErrKeyReused
	ErrFailedBefore = errors.New(parked.FailedBefore)
	ErrExpired      = errors.New("claim is past its retention: it is unknown whether this is new")
	ErrUnresolved   = errors.New("outcome of this intent is unknown: it has to be reconciled")
	ErrForeignKey   = errors.New("key belongs to another scope")
	ErrUnknownKey   = errors.New("nothing is stored for this key")
	ErrObserves     = errors.New("consumer only observes: it can't forestall anything")
	ErrAckedEarly   = errors.New("message was acked before COMMIT: leave Ack to the router, and InstantAck out of the chain")
	ErrNoOutbox     = errors.New("handler returned messages, and the store has no outbox for them")
	ErrNotLeased    = errors.New("no leased handler in this context: use the transaction of the context itself, or the context that the handler was given")
	ErrSettled      = errors.New("handler has returned: call Settle before it returns")
)
