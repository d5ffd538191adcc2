package postgres

import (
	"context"
	"math/rand/v2"
	"runtime"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A pool shows nothing of a caller whose context is not the very one of the handler. The stacks of the handler's goroutines do.
// They are read once in a run, at a random moment, and only while each run has had other writes beside it.
// A glance can miss a statement, but what it sees is certain.

const (
	// mostGlanced limits the cost for a consumer, in goroutines. A glance counts as at least leastGlanced, so there are up to 200.
	mostGlanced, leastGlanced = 1_000_000, 5000

	glanceLabel = "oncebox_watched"
)

var (
	glancing sync.Mutex // held during a glance, so that there is one at a time
	glances  atomic.Int64
)

// glance is that of one unit.
type glance struct {
	parent context.Context //nolint:containedctx // it has the profiler's labels from before
	began  time.Time
	timer  *time.Timer
}

// plan labels the calling goroutine for the profiler, and so those that the handler starts.
func (g *glance) plan(ctx context.Context, use *db.TxUse) {
	if g.parent != nil {
		return
	}
	label := strconv.FormatInt(glances.Add(1), 10)
	pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels(glanceLabel, label)))
	// A timer is late by up to a millisecond, and would always miss a quick first statement. So a third of them are due at once.
	took := time.Duration(use.Took.Load())
	g.parent, g.began = ctx, time.Now()
	g.timer = time.AfterFunc(rand.N(1+took*3/2)-took/2, func() { takeGlance(label, use) })
}

func (g *glance) end(use *db.TxUse) {
	if g.parent == nil {
		return
	}
	g.timer.Stop()
	use.Took.Store(int64(time.Since(g.began)))
	pprof.SetGoroutineLabels(g.parent)
	g.parent = nil
}

func takeGlance(label string, use *db.TxUse) {
	if !glancing.TryLock() {
		return
	}
	defer glancing.Unlock()
	use.Glanced.Add(int64(max(runtime.NumGoroutine(), leastGlanced)))
	var profile strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&profile, 1) // a Builder does not fail
	for stack := range strings.SplitSeq(profile.String(), "\n\n") {
		if !strings.Contains(stack, strconv.Quote(glanceLabel)+":"+strconv.Quote(label)) {
			continue
		}
		if sign := signIn(stack, use); sign != nil {
			sign.Store(true)
		}
	}
}

// signIn returns the sign that a stack stands for, or nil. Only one that has reached the network shows where its statement has gone.
func signIn(stack string, use *db.TxUse) *atomic.Bool {
	has := func(beginnings ...string) bool {
		return slices.ContainsFunc(beginnings, func(one string) bool { return strings.Contains(stack, "\t"+one) })
	}
	switch {
	case !has("internal/poll."), has(ownPackage+".", ownPackage+"/internal/db."):
		return nil
	case has(ofPgxPool+"Exec+", ofPgxPool+"CopyFrom+", ofSQLPool+"ExecContext+"):
		return &use.Wrote
	case has(ofPgxPool+"Query", ofPgxPool+"Begin", ofPgxPool+"SendBatch", inPgxPool+"(*poolRow).", inPgxPool+"(*Tx).",
		ofSQLPool+"QueryContext+", ofSQLPool+"BeginTx+", ofSQLTx+"Commit+"):
		return &use.Borrowed
	}
	return nil
}
