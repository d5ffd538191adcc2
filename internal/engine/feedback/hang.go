package feedback

import (
	"math"
	"time"
)

// hangMargin keeps a pause of the process from looking like a hang, if the timeout is short.
const hangMargin = 5 * time.Second

// HangsAfter is how long a handler may run until it counts as hung. After twice its timeout, its transaction or its lease is over.
func HangsAfter(timeout time.Duration) time.Duration {
	return 2*min(timeout, math.MaxInt64/4) + hangMargin
}

// Runs says that a handler has begun under a claim.
func (n *Note) Runs(since time.Time, timeout time.Duration) {
	at := since.Add(HangsAfter(timeout))
	n.hangsAt.Store(&at)
}

// Returned says that the handler has ended.
func (n *Note) Returned() { n.hangsAt.Store(nil) }

// Hangs reports whether a handler ignores its timeout. Its message can be delivered again: the claim decides.
func (n *Note) Hangs() bool {
	at := n.hangsAt.Load()
	return at != nil && time.Now().After(*at)
}
