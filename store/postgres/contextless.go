package postgres

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/joined"
	"github.com/oncebox/oncebox/store/postgres/internal/sqltext"
)

// A statement that lacks its handler's context has nothing else of the handler than its goroutine. So a store whose program has
// called Joined knows on which goroutines its handlers run.

// handles is what a store needs to report the statements of its handles.
type handles struct {
	handling handling
	logger   *slog.Logger
	warnings *logs.Tally
}

func newHandles(config Config) handles {
	return handles{logger: logs.Or(config.Logger), warnings: new(logs.Tally)}
}

// handling holds the consumers of the handlers that are running, by goroutine. The zero value is ready.
type handling struct {
	count atomic.Int32
	all   sync.Map // of *db.TxUse, which is nil for a unit without a claim
}

// enter notes the calling goroutine until leave is called, from any goroutine. A handler may run another one.
func (h *handling) enter(use *db.TxUse) (leave func()) {
	own := joined.Goroutine()
	if _, nested := h.all.LoadOrStore(own, use); nested {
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
		t.leave = t.unit.store.handling.enter(t.unit.use)
	}
}

// warnIfStray is told of each statement that the handle sends to the pool.
func (s *handles) warnIfStray(ctx context.Context, query string) {
	_, noLease := provider.Reference(ctx)
	leased := !errors.Is(noLease, provider.ErrNoIntent)
	if !leased && s.handling.count.Load() == 0 {
		return
	}
	write := sqltext.FirstWrite(query)
	if write == "" {
		return
	}
	if leased {
		s.warnings.Log(ctx, s.logger, slog.LevelWarn, "leased "+write, "a leased handler writes outside of its settlement", "statement", write,
			"risk", "a retry repeats the write", "next", "write in the function of consumer.Settle, with the context that this function is given")
		return
	}
	found, inHandler := s.handling.all.Load(joined.Goroutine())
	if !inHandler {
		return
	}
	consumer := ""
	if use, _ := found.(*db.TxUse); use != nil {
		consumer = use.Name
		use.Outside.Store(true)
		use.Told.Store(true)
	}
	s.warnings.Log(ctx, s.logger, slog.LevelWarn, consumer+" "+write, "handler may write outside of its claim", "consumer", consumer,
		"seen", "the handler has run "+write+" without its context", "risk", "after an error or a crash such a write is made again",
		"next", "pass the handler's context; if the write is meant to survive a rollback, make it through the pool itself")
}
