package items

import (
	"context"
	"sync"
	"time"
)

// A write announces its messages to the relays of other processes: they have entries in one list, which go when they go. That
// list has one partition, so a process with many messages says once that it is busy, and relays ask every queue meanwhile.
//
// Invariant: only latency rests on it. Relays also ask each queue in turn; see news.go.

// announcements has three ranks. One span has the busy times that are recent, all rows, and the delayed messages that are due.
var announcements = List{Name: "n", Slot: 2, Small: true}

const (
	rankBusy    = "a"
	rankRow     = "b"
	rankDelayed = "c"

	// A process makes about mostAnnounced entries in a period.
	mostAnnounced  = 100
	announcePeriod = 10 * time.Second
	// announcedDelay is the longest delay that is announced. The queue has its turn before a longer one is over.
	announcedDelay = 3 * time.Minute

	// announcing is set in the revisions of the messages and leases of a process that announces. Without it, a process
	// of v0.7.0 that runs beside this one asks every queue.
	announcing = 1 << 62
)

// putAnnouncing is put with that mark. The result is valid until the next change is added.
func (e *edit) putAnnouncing(d doc) *Item {
	e.put(d)
	item := &e.write.Changes[len(e.write.Changes)-1].Item
	item.Revision |= announcing
	return item
}

// busyDoc says that a process leaves its messages unannounced until a time.
type busyDoc struct {
	stored
	ID, Process [16]byte
	Until       time.Time
}

func (d *busyDoc) key() Key         { return Key{Name: "x" + hexOf(d.ID) + hexOf(d.Process)} }
func (d *busyDoc) until() time.Time { return d.Until.Add(time.Hour) }
func (d *busyDoc) entries() []Entry {
	return []Entry{announcements.entry(d, rankBusy, rising(d.Until))}
}

func (d *busyDoc) fields(c *codec) {
	c.id(&d.ID)
	c.id(&d.Process)
	c.times(&d.Until)
}

// announcer counts the entries of a process.
type announcer struct {
	process [16]byte

	mu    sync.Mutex // guards the rest
	ends  time.Time  // of the period
	count int
	busy  time.Time // the end of the last period whose busyDoc is stored
}

// announce gives entries to the changes of a write, by their indexes. hasRoom means that one more item fits.
func (a *announcer) announce(e *edit, entries map[int]Entry, hasRoom bool) {
	if len(entries) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !e.at.Before(a.ends) {
		a.ends, a.count = e.at.Add(announcePeriod), 0
	}
	switch a.count += len(entries); {
	case a.busy.Equal(a.ends):
	case a.count > mostAnnounced && hasRoom:
		d := &busyDoc{ID: randomID(), Process: a.process, Until: a.ends}
		e.put(d)
		e.then = append(e.then, func(context.Context) {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.busy = d.Until
		})
	default:
		for at, one := range entries {
			e.write.Changes[at].Entries = []Entry{one}
		}
	}
}
