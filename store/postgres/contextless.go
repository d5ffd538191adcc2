package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/observing"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// A statement that lacks its handler's context has nothing else of the handler than its goroutine. So a store whose program has
// called Joined knows on which goroutines its handlers run.

// handles is what a store needs to judge the statements of its handles.
type handles struct {
	handling handling
	logger   *slog.Logger
	warnings *logs.Tally
}

func newHandles(config Config) handles {
	return handles{logger: logs.Or(config.Logger), warnings: new(logs.Tally)}
}

// handling holds the handlers that are running, by goroutine. The zero value is ready.
type handling struct {
	count atomic.Int32
	all   sync.Map // of joined.Refuser
}

// enter notes the calling goroutine until leave is called, from any goroutine. A handler may run another one.
func (h *handling) enter(handler joined.Refuser) (leave func()) {
	own := joined.Goroutine()
	if _, nested := h.all.LoadOrStore(own, handler); nested {
		return func() {}
	}
	h.count.Add(1)
	return func() {
		h.all.Delete(own)
		h.count.Add(-1)
	}
}

// noteGoroutine is called on the goroutine that is about to run the handler.
func (t *handlerTx) noteGoroutine() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unit.store.joins() && t.leave == nil && !t.outgoing.closed {
		t.leave = t.unit.store.handling.enter(joined.RefuserOf(joined.Handler(joining{t, t.unit.store})))
	}
}

// refuseStray is asked before the handle sends a statement to the pool. It refuses a write that is known to be a handler's.
func (s *handles) refuseStray(ctx context.Context, query string) error {
	_, noLease := provider.Reference(ctx)
	leased := !errors.Is(noLease, provider.ErrNoIntent) && !observing.IsLeased(ctx)
	if !leased && s.handling.count.Load() == 0 {
		return nil
	}
	write := sqltext.FirstWrite(query)
	if write == "" {
		return nil
	}
	if leased {
		return fmt.Errorf("a leased handler has run %s outside of its settlement, so a retry would repeat it: write in the function of consumer.Settle, "+
			"with the context that this function is given; a write that may be repeated belongs on the pool itself", write)
	}
	found, _ := s.handling.all.Load(joined.Goroutine())
	if refuse, inHandler := found.(joined.Refuser); inHandler {
		return refuse(ctx, fmt.Errorf("the handler has run %s without its context, so a retry would repeat it: pass the handler's context; "+
			"a write that is meant to survive a rollback belongs on the pool itself", write))
	}
	return nil
}
