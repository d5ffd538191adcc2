package postgres

import (
	"sync"
	"time"
)

// floors remembers up to when each saga's timers were taken. Deleted timers stay in the index while an
// older transaction is open, and there may be millions, so polls must skip them.
//
// Invariant: a floor is only an optimization. All timers are scanned periodically, since a long
// transaction may have set one below it.
type floors struct {
	every time.Duration // interval between full scans
	mu    sync.Mutex
	known map[wantedSagas]floor
}

// wantedSagas are those that one kind of runner takes: others may leave later definitions behind.
type wantedSagas struct {
	name       string
	definition int
}

type floor struct {
	at    time.Time // of the database
	whole time.Time // of the process: time of the last full scan
}

const (
	// floorSlack is longer than most transactions that set a timer.
	floorSlack = 5 * time.Second
	// wholeEvery is the maximum delay of a timer set by a longer transaction.
	wholeEvery = 10 * time.Second
)

// look returns from where to look for due timers; nil for all of them.
func (f *floors) look(saga wantedSagas) *time.Time {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.known[saga]
	if time.Since(known.whole) >= f.every || known.at.IsZero() {
		known.whole = time.Now()
		f.known[saga] = known
		return nil
	}
	from := known.at.Add(-floorSlack)
	return &from
}

// taken notes the oldest of the timers that were taken.
func (f *floors) taken(saga wantedSagas, oldest time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.known[saga]
	known.at = oldest
	f.known[saga] = known
}
