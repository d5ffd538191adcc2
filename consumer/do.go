package consumer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// Do runs fn once for key, for code that does not use Watermill. The context of fn carries the claim's
// transaction, and writes in it commit with the claim.
//
// With a nil error, the verdict is Proceed if fn ran and committed, or Replay if an earlier call did.
// Errors include [ErrBusy] after Config.BusyHold, [ErrFailedBefore], and the error of fn, after which
// nothing is committed and no attempt is counted. Database failures are retried as for messages.
func (c *Consumer) Do(ctx context.Context, key dedup.Key, fn func(ctx context.Context) error) (dedup.Verdict, error) {
	d := c.newDelivery(fn)
	if err := c.identify(d, key); err != nil {
		return "", fmt.Errorf("consumer %s: key: %w", c.config.Name, err)
	}
	err := c.handle(c.traceCall(ctx, d), d)
	return d.verdict, err
}

// clocksDiffer exceeds the skew of synchronized clocks, but leaves a call at 23:59:59 in its own day.
const clocksDiffer = 500 * time.Millisecond

// RunOnce runs fn once per time window, however many processes call it. Windows are counted from the Unix
// epoch by the database's clock, so a daily window begins at midnight UTC. A failed run leaves the window
// free for the next caller.
//
// A call in the last half second of a window, or the last tenth of a short one, waits for the next window:
// the caller's clock is assumed to be ahead.
//
// For scheduled jobs use package jobs. RunOnce does not catch up on missed windows, and a long run can
// overlap the next one.
func (c *Consumer) RunOnce(ctx context.Context, job string, window time.Duration, fn func(ctx context.Context) error) (dedup.Verdict, error) {
	if window < time.Second {
		return "", fmt.Errorf("consumer %s: run once: window: %v is shorter than a second", c.config.Name, window)
	}
	if strings.TrimSpace(job) == "" {
		return "", fmt.Errorf("consumer %s: run once: job: is empty", c.config.Name)
	}
	now, err := c.store.Now(ctx)
	if err != nil {
		return "", fmt.Errorf("consumer %s: run once: %w", c.config.Name, err)
	}
	number := now.UnixNano() / int64(window)
	if left := window - time.Duration(now.UnixNano()%int64(window)); left <= min(clocksDiffer, window/10) {
		if err := hold(ctx, left); err != nil {
			return "", fmt.Errorf("consumer %s: run once: %w", c.config.Name, err)
		}
		number++
	}
	return c.Do(ctx, dedup.Key{Scope: dedup.Global, ID: dedup.JoinParts(job, window.String(), fmt.Sprint(number))}, fn)
}
