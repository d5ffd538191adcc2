package store

import (
	"fmt"
	"time"
)

// SagaWanted selects the instances to take.
type SagaWanted struct {
	// Name is the saga's name.
	Name string
	// Definition is the newest version that the caller knows. Instances of later versions are skipped.
	Definition int
	// Suspect selects instances that were taken at least twice without any change, which are otherwise skipped. Run
	// them in isolation: one of them may be crashing its process.
	Suspect bool
	// Limit is how many to take, from 1 to 1000.
	Limit int
	// Lease is how long the caller has them exclusively. It must be positive.
	Lease time.Duration
}

// Validate checks Limit and Lease.
func (w SagaWanted) Validate() error {
	switch {
	case w.Limit < 1 || w.Limit > 1000:
		return fmt.Errorf("Limit: %d is not from 1 to 1000", w.Limit)
	case w.Lease <= 0:
		return fmt.Errorf("Lease: %v is not positive", w.Lease)
	}
	return nil
}

// TakenSaga is an instance that was taken.
type TakenSaga struct {
	Saga
	// TimerVersion is the version for which the timer was set. If it equals Version, the timer has fired; otherwise a
	// runner died partway.
	TimerVersion int64
	// Takes counts the takes since the timer was set, and Vain those since the last change. Both include this one.
	Takes, Vain int
}
