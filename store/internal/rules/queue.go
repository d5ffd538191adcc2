package rules

import (
	"slices"
	"sync"

	"github.com/oncebox/oncebox/store"
)

// Pages is for an outbox that is a queue, in which saving a cursor deletes the rows that it has passed. It remembers the
// last page that each relay of this process has read in each bucket. It is safe for concurrent use.
type Pages[Row any] struct {
	mu   sync.Mutex
	last map[owner]page[Row]
}

type owner struct {
	relay  store.RelayID
	bucket int
}

type page[Row any] struct {
	epoch   int64
	cur     string
	through int64
	final   bool
	rows    []Row
	unsure  bool // a save of these rows has failed
}

func (p *Pages[Row]) of(cursor store.Cursor) (last page[Row], has bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	last, has = p.last[owner{cursor.Relay, cursor.Bucket}]
	return last, has && last.epoch == cursor.Epoch
}

// set ignores a former life of the relay, whose cursor is refused anyway.
func (p *Pages[Row]) set(cursor store.Cursor, last page[Row]) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		p.last = make(map[owner]page[Row])
	}
	if by := (owner{cursor.Relay, cursor.Bucket}); p.last[by].epoch <= cursor.Epoch {
		last.epoch = cursor.Epoch
		p.last[by] = last
	}
}

// IsClean reports whether the rows that the bucket's saved cursor has passed are known to be deleted.
func (p *Pages[Row]) IsClean(cursor store.Cursor) bool {
	last, has := p.of(cursor)
	return has && !last.unsure
}

// Read remembers the rows that were read from a cursor, and returns [store.Page].Through, which only counts the pages of a
// window. final means that the window has no more.
func (p *Pages[Row]) Read(cursor store.Cursor, rows []Row, final bool) (through int64) {
	if through = cursor.Last + 1; final {
		through = cursor.High
	}
	p.set(cursor, page[Row]{cur: cursor.Cur, through: through, final: final, rows: slices.Concat(p.PassedBy(cursor), rows)})
	return through
}

// PassedBy returns the rows that a cursor has passed since it was last saved.
func (p *Pages[Row]) PassedBy(cursor store.Cursor) []Row {
	last, has := p.of(cursor)
	within := cursor.Cur == last.cur && cursor.Last == last.through
	if has && (within || cursor.Between() && cursor.Prev == last.cur && last.final) {
		return last.rows
	}
	return nil
}

// Saved is given the result of saving a cursor that has passed rows, and of deleting them. After an error it keeps the rows: a relay
// whose stop has canceled a save releases the bucket with the same cursor, and the next owner would publish them again.
func (p *Pages[Row]) Saved(cursor store.Cursor, err error) {
	if err == nil {
		p.set(cursor, page[Row]{})
	} else if last, has := p.of(cursor); has {
		last.unsure = true
		p.set(cursor, last)
	}
}

// Forget drops a relay's page of a bucket, unless it is of the given epoch.
func (p *Pages[Row]) Forget(relay store.RelayID, bucket int, except int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if by := (owner{relay, bucket}); p.last[by].epoch != except {
		delete(p.last, by)
	}
}
