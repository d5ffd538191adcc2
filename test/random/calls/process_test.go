package calls_test

import (
	"context"
	"errors"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
)

// process is the store as a worker sees it. A write may fail, before or after it commits. If the worker dies of that, it writes
// nothing more in this turn, and so makes no call.
type process struct {
	backend
	of   *history
	dead bool
}

var errWrite = errors.New("the write has failed")

func (p *process) write(name string, write func() error) error {
	h := p.of
	switch {
	case p.dead:
		return errWrite
	case !h.unlucky(25):
		return write()
	}
	commits := h.oneIn(2)
	p.dead = !h.oneIn(3)
	h.tell("  %s fails; it commits: %t, the process dies: %t", name, commits, p.dead)
	if commits {
		_ = write() // its answer is lost
	}
	return errWrite
}

func (p *process) OpenCall(ctx context.Context, lease store.RecordLease, call provider.Call) (key string, err error) {
	err = p.write("OpenCall", func() (err error) {
		key, err = p.backend.OpenCall(ctx, lease, call)
		return err
	})
	return key, err
}

func (p *process) CloseCall(ctx context.Context, lease store.RecordLease, call provider.Call, outcome provider.Outcome) error {
	return p.write("CloseCall", func() error { return p.backend.CloseCall(ctx, lease, call, outcome) })
}

func (p *process) DismissCalls(ctx context.Context, lease store.RecordLease, who, why string) error {
	return p.write("DismissCalls", func() error { return p.backend.DismissCalls(ctx, lease, who, why) })
}

func (p *process) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(context.Context) error) error {
	return p.write("SettleRecord", func() error { return p.backend.SettleRecord(ctx, lease, ending, write) })
}

func (p *process) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return p.write("ReleaseRecord", func() error { return p.backend.ReleaseRecord(ctx, lease, ended) })
}
