package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

const (
	// toldEvery is the minimum interval between log lines of one kind.
	toldEvery = time.Minute
	// maxKinds bounds the memory used; further kinds share one counter.
	maxKinds = 100
)

// Tally rate-limits log lines that can occur without bound, such as those that outsiders trigger. It logs the first of
// a kind at once, then at most one a minute, with the count since the last. The zero Tally is ready, and safe for
// concurrent use.
type Tally struct {
	mu    sync.Mutex
	kinds map[string]*tallied
}

type tallied struct {
	told  time.Time
	times int // since then
}

// Log counts an event of this kind, and logs it if it is due.
func (t *Tally) Log(ctx context.Context, to *slog.Logger, level slog.Level, kind, text string, about ...any) {
	if !to.Enabled(ctx, level) {
		return
	}
	if times := t.Due(kind); times > 1 {
		to.Log(ctx, level, text, append(about, "times", times)...)
	} else if times == 1 {
		to.Log(ctx, level, text, about...)
	}
}

// Due counts an event, and returns the count since its kind was last logged, or zero if that was less than a minute
// ago.
func (t *Tally) Due(kind string) (times int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	of := t.kinds[kind]
	if of == nil && len(t.kinds) >= maxKinds {
		kind = ""
		of = t.kinds[kind]
	}
	if of == nil {
		if t.kinds == nil {
			t.kinds = make(map[string]*tallied)
		}
		of = &tallied{}
		t.kinds[kind] = of
	}
	of.times++
	if time.Since(of.told) < toldEvery {
		return 0
	}
	times, of.told, of.times = of.times, time.Now(), 0
	return times
}
