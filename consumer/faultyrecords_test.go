package consumer_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// faultyRecords fails the next calls of a method with what was put into it.
type faultyRecords struct {
	*memory.Store
	mu     sync.Mutex
	faults map[string][]error
	lost   bool // a call does its work before its fault: the answer is lost
	// before is told each call before it is made.
	before func(method string)
	// overlaps lets the calls for one entity overlap, as a process of v0.7.0 does.
	overlaps bool
}

func (f *faultyRecords) SwapCaller(ctx context.Context, claim store.Claim, former, next string) (caller string, turn store.Turn, err error) {
	if f.overlaps {
		return next, store.Turn{}, nil
	}
	err = f.do(ctx, "SwapCaller", func() (err error) {
		caller, turn, err = f.Store.SwapCaller(ctx, claim, former, next)
		return err
	})
	return caller, turn, err
}

// errHangs is the fault of a store that does not answer.
var errHangs = errors.New("hangs")

// fail makes the next calls of the method fail.
func (f *faultyRecords) fail(method string, faults ...error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.faults == nil {
		f.faults = make(map[string][]error)
	}
	f.faults[method] = append(f.faults[method], faults...)
}

// lose makes the answer to the next call of the method get lost.
func (f *faultyRecords) lose(method string) {
	f.fail(method, store.ErrUnavailable)
	f.lost = true
}

func (f *faultyRecords) do(ctx context.Context, method string, call func() error) error {
	f.mu.Lock()
	faults := f.faults[method]
	fault := take(&faults)
	if fault != nil {
		f.faults[method] = faults
	}
	lost := f.lost
	f.mu.Unlock()
	if f.before != nil {
		f.before(method)
	}
	switch {
	case errors.Is(fault, errHangs):
		<-ctx.Done()
		return fmt.Errorf("%w: %w", store.ErrUnavailable, ctx.Err())
	case fault != nil && !lost:
		return fault
	}
	return errors.Join(call(), fault)
}

func (f *faultyRecords) Take(ctx context.Context, claim store.RecordClaim) (lease store.RecordLease, held *store.HeldRecord, err error) {
	err = f.do(ctx, "Take", func() (err error) {
		lease, held, err = f.Store.Take(ctx, claim)
		return err
	})
	return lease, held, err
}

func (f *faultyRecords) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (lease store.RecordLease, err error) {
	err = f.do(ctx, "Reclaim", func() (err error) {
		lease, err = f.Store.Reclaim(ctx, claim, seen)
		return err
	})
	return lease, err
}

func (f *faultyRecords) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	return f.do(ctx, "Extend", func() error { return f.Store.Extend(ctx, lease, length) })
}

func (f *faultyRecords) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return f.do(ctx, "ReleaseRecord", func() error { return f.Store.ReleaseRecord(ctx, lease, ended) })
}

func (f *faultyRecords) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(context.Context) error) error {
	return f.do(ctx, "SettleRecord", func() error { return f.Store.SettleRecord(ctx, lease, ending, write) })
}

func (f *faultyRecords) Calls(ctx context.Context, id dedup.ClaimID) (made []store.MadeCall, err error) {
	err = f.do(ctx, "Calls", func() (err error) {
		made, err = f.Store.Calls(ctx, id)
		return err
	})
	return made, err
}
