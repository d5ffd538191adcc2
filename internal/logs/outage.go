package logs

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// noticed is how long failures must last to count as an outage, so that a successful retry logs nothing.
const noticed = time.Second

// Outage reports the start and the end of an outage once each, however many callers see it. The zero Outage is ready,
// and safe for concurrent use.
type Outage struct {
	failing atomic.Bool // lets successes skip the lock

	mu    sync.Mutex // guards the rest
	since time.Time  // the first failure
	told  bool
}

// Failed records a failure, and reports whether to log the start of an outage.
func (o *Outage) Failed() (begins bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.failing.Load() {
		o.since = time.Now()
		o.failing.Store(true)
	}
	begins = !o.told && time.Since(o.since) >= noticed
	o.told = o.told || begins
	return begins
}

// Worked records a success, and reports whether it ends a logged outage, and how long that lasted.
func (o *Outage) Worked() (took time.Duration, ends bool) {
	if !o.failing.Load() {
		return 0, false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	ends = o.told
	o.told = false
	o.failing.Store(false)
	return time.Since(o.since).Round(time.Millisecond), ends
}

// Log records a failure, or a success if err is nil, and logs if an outage begins or ends. Of several errors it logs
// the first, since they are usually alike.
func (o *Outage) Log(ctx context.Context, to *slog.Logger, err error, begins, ends string, about ...any) {
	if err != nil {
		if o.Failed() {
			first, _, _ := strings.Cut(err.Error(), "\n")
			to.WarnContext(ctx, begins, append(about, "error", first)...)
		}
	} else if took, over := o.Worked(); over {
		to.InfoContext(ctx, ends, append(about, "after", took)...)
	}
}
