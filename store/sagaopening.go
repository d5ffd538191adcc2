package store

import (
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
)

// MaxSagaDataBytes bounds an instance's data. It is slightly below a leased consumer's limit for answers, because a
// leased step stores its updated data in an answer.
const MaxSagaDataBytes = 1_000_000

// SagaOpening is a new instance.
type SagaOpening struct {
	// ID is that of [dedup.NewSagaID] for Saga and Key. Required.
	ID dedup.ClaimID
	// Saga has the saga's name, and how long an instance is kept after its end. Required.
	Saga Consumer
	// Definition is the version of the definition, from 1. Required.
	Definition int
	// Key is kept for operators. Required.
	Key dedup.Key
	// Fingerprint digests what must not differ under one key; zero declares nothing.
	Fingerprint dedup.Fingerprint
	// State is the initial state. Required.
	State SagaState
	// Data are in JSON, at most [MaxSagaDataBytes]. Required.
	Data []byte
}

// Validate reports the first invalid field. The error omits the key.
func (o SagaOpening) Validate() error {
	_, err := o.Key.Canonical()
	switch {
	case o.ID.IsZero():
		return errors.New("ID: missing")
	case err != nil:
		return fmt.Errorf("Key: %w", err)
	case o.Saga.Retention <= 0:
		return fmt.Errorf("Saga.Retention: %v is not positive", o.Saga.Retention)
	case o.Definition < 1:
		return fmt.Errorf("Definition: %d is less than 1", o.Definition)
	}
	return checkSaga(o.State, o.Data)
}

func checkSaga(state SagaState, data []byte) error {
	switch {
	case state.Status == "":
		return errors.New("State.Status: missing")
	case state.Awaiting && !state.Sent:
		return errors.New("State.Awaiting: no command was sent")
	case (state.Step == "") != state.Status.Ended():
		return errors.New("State.Step: is there at an end, or missing before")
	case len(data) == 0 || len(data) > MaxSagaDataBytes:
		return fmt.Errorf("Data: %d bytes, want 1 to %d", len(data), MaxSagaDataBytes)
	}
	return nil
}
