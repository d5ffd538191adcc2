package postgres

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store/postgres/internal/relay"
)

const (
	// relayMayCome is how long after an append the store looks for a relay, which may be starting too.
	relayMayCome = 5 * time.Second
	// lookForRelayEvery is the least time between two looks.
	lookForRelayEvery = time.Minute
	// lookForRelayTimeout bounds a look.
	lookForRelayTimeout = 10 * time.Second
)

// unrelayed warns a process that appends messages while no relay is alive. Nothing else fails in that process, so
// it would look healthy.
type unrelayed struct {
	logger *slog.Logger // nil for slog.Default
	delay  time.Duration
	every  time.Duration

	resting atomic.Bool // a look is due, or was just taken
	warned  atomic.Bool // and no relay was seen since
}

func newUnrelayed(logger *slog.Logger) *unrelayed {
	return &unrelayed{logger: logger, delay: relayMayCome, every: lookForRelayEvery}
}

// expectRelay is called for each append. It looks later, on another goroutine, because its caller may hold the only
// connection.
func (l *ledger) expectRelay() {
	u := l.unrelayed
	if u.resting.Load() || u.resting.Swap(true) {
		return
	}
	time.AfterFunc(u.delay, func() {
		l.lookForRelay()
		time.AfterFunc(u.every, func() { u.resting.Store(false) })
	})
}

func (l *ledger) lookForRelay() {
	ctx, cancel := context.WithTimeout(context.Background(), lookForRelayTimeout)
	defer cancel()
	u, found := l.unrelayed, l.bell.Heard() // a relay of this process logs its own troubles
	if !found {
		var err error
		if found, err = relay.AnyAlive(ctx, &l.relayPart); err != nil {
			return // those who use the database report its failures
		}
	}
	if before := u.warned.Swap(!found); !found && !before {
		cmp.Or(u.logger, slog.Default()).WarnContext(ctx, "outbox: messages are appended, but no relay is alive to publish them",
			"schema", l.db.Schema, "next", "run outbox.NewRelay in one of your processes; the messages wait until then")
	}
}
