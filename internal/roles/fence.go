package roles

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// FencedServer is what a check needs of a store. The fence stops neither method.
type FencedServer interface {
	// Has reports whether the server has a commit, and fails on any server that has not started at that time.
	Has(ctx context.Context, started time.Time, commit Commit) (bool, error)
	// SaveOn is [store.Contracts].SaveContract, and fails likewise.
	SaveOn(ctx context.Context, started time.Time, contract store.Contract) error
}

// Commit names a row that a transaction has stored.
type Commit struct {
	Claim dedup.ClaimID
	// At is as in [store.Claim].
	At time.Time
	// LockVersion is that of a record, or 0 for a transactional claim.
	LockVersion int64
	// Kept is the time until which no sweeper deletes the row.
	Kept time.Time

	turn int64
}

// Fence keeps a store's transactions off a server that the process has not checked, and remembers the last commits of the process for that check.
// Package restore has the argument.
//
// A Fence lets everything pass until [Fence.Admit] is called, and so does a nil Fence. It is safe for concurrent use.
type Fence struct {
	FencedServer
	// Refusals has a value after another server than the admitted one has refused a transaction.
	Refusals chan struct{}

	admitted atomic.Pointer[time.Time]
	epoch    atomic.Int64
	turns    atomic.Int64

	mu sync.Mutex // guards the rest
	// last has each commit after whose return no other has begun. The last commit in the server's log is among them.
	last []Commit
	// unnamed is the turn of a commit that can't be looked for, until one that can has followed it.
	unnamed int64
}

// NewFence returns a fence that has admitted no server.
func NewFence(server FencedServer) *Fence {
	return &Fence{FencedServer: server, Refusals: make(chan struct{}, 1)}
}

// Admit lets transactions run only on the server that has started at that time.
func (f *Fence) Admit(started time.Time) { f.admitted.Store(&started) }

// Lift lets transactions run on any server again.
func (f *Fence) Lift() { f.admitted.Store(nil) }

// Admitted returns the start time of the only server that may be used, or nil if any may.
func (f *Fence) Admitted() *time.Time {
	if f == nil {
		return nil
	}
	return f.admitted.Load()
}

// NoteRefusal asks for a check.
func (f *Fence) NoteRefusal() {
	select {
	case f.Refusals <- struct{}{}:
	default:
	}
}

// Outdate tells all who have read the state of a restore from this store to read it again.
func (f *Fence) Outdate() { f.epoch.Add(1) }

// Epoch changes with each call of [Fence.Outdate].
func (f *Fence) Epoch() int64 {
	if f == nil {
		return 0
	}
	return f.epoch.Load()
}

// Turn returns the argument for [Fence.Committed]. Call it before COMMIT is sent.
func (f *Fence) Turn() int64 {
	if f == nil {
		return 0
	}
	return f.turns.Load()
}

// Committed remembers a commit that has returned, in place of those that had returned before it was sent.
func (f *Fence) Committed(sent int64, commit Commit) {
	if f.Admitted() == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	commit.turn = f.turns.Add(1)
	f.last = append(slices.DeleteFunc(f.last, func(earlier Commit) bool { return earlier.turn <= sent }), commit)
	if f.unnamed <= sent {
		f.unnamed = 0
	}
}

// CommittedUnnamed is [Fence.Committed] for a commit that can't be looked for.
func (f *Fence) CommittedUnnamed() {
	if f.Admitted() != nil {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.unnamed = f.turns.Add(1)
	}
}

// IsUnsure reports whether the last commit may be one that [Fence.LacksCommit] can't look for.
func (f *Fence) IsUnsure() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unnamed != 0
}

// LacksCommit reports whether the server that has started at that time lacks any commit of this process.
func (f *Fence) LacksCommit(ctx context.Context, started time.Time) (bool, error) {
	f.mu.Lock()
	last := slices.Clone(f.last)
	f.mu.Unlock()
	for _, commit := range last {
		if time.Now().After(commit.Kept) {
			continue
		}
		if has, err := f.Has(ctx, started, commit); err != nil || !has {
			return err == nil, err
		}
	}
	return false, nil
}

// Forget drops the commits, once their loss is on record.
func (f *Fence) Forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last, f.unnamed = nil, 0
}

// FenceHandle is embedded by a store that has a fence, under an unexported name. That adds no method to its API.
type FenceHandle struct{ fence *Fence }

// Handle returns what the store of the fence embeds.
func (f *Fence) Handle() FenceHandle { return FenceHandle{f} }

func (h FenceHandle) fenceOfStore() *Fence { return h.fence }

// fenceOf returns the fence of a store that embeds a [FenceHandle], or nil. A test's stand-in may embed a store that is nil.
func fenceOf(st any) *Fence {
	defer func() { _ = recover() }()
	if holder, is := st.(interface{ fenceOfStore() *Fence }); is {
		return holder.fenceOfStore()
	}
	return nil
}
