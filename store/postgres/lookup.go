package postgres

import (
	"context"
	"sync"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// A run of duplicates, as after an offset reset, needs no transactions: committed claims can be read,
// many at once. So while most of a consumer's messages are duplicates they are looked up first, and
// messages that arrive during one statement share the next. Those not found are claimed as usual. A
// lookup never decides differently from a claim, and nothing is cached in the process.

// lookUpClaims reads which of many claims are committed. Invariant: OFFSET makes the inner
// query a search for each id. A join could be planned to read the whole table.
const lookUpClaims = `
SELECT asked.claim_id, held.failed, held.fingerprint, held.at, held.now, held.awaited
FROM unnest($1::uuid[]) AS asked (claim_id)
CROSS JOIN LATERAL (held_claim OFFSET 0) AS held`

// maxLookup bounds the claims in one statement.
const maxLookup = 500

// lookUp returns the claim's record if a lookup is worthwhile and finds it committed. nil means that it
// must be claimed. Errors also return nil: the claim will report them.
func (l *ledger) lookUp(ctx context.Context, claim store.Claim, consumer *db.Registered) *store.Held {
	if claim.Consumer.Shadow || !consumer.Duplicates.Prevail() && !db.IsStrict(claim.Isolation) {
		return nil
	}
	table, sql := 0, l.sql.held.many
	if !claim.At.IsZero() {
		day := db.RingDay(claim.At)
		table, sql = 1+day, l.sql.ring[day]().held.many
	}
	held := l.lookups[table].find(ctx, claim.ID, func(ids []dedup.ClaimID) map[dedup.ClaimID]store.Held {
		return l.readClaims(ctx, sql, ids)
	})
	if held != nil {
		consumer.Duplicates.Note(true)
	}
	return held
}

func (l *ledger) readClaims(ctx context.Context, sql string, ids []dedup.ClaimID) map[dedup.ClaimID]store.Held {
	found := make(map[dedup.ClaimID]store.Held, len(ids))
	err := l.db.Query(ctx, func(s db.Session) error {
		return s.Rows(ctx, sql, []any{db.UUIDArray(ids)}, func(scan func(...any) error) error {
			id, held, err := scanHeld(scan)
			if err == nil {
				found[id] = *held
			}
			return err
		})
	})
	if err != nil {
		return nil
	}
	return found
}

// scanHeld reads a row of lookUpClaims.
func scanHeld(scan func(...any) error) (dedup.ClaimID, *store.Held, error) {
	var id rowID
	var row heldRow
	if err := scan(append([]any{&id}, row.columns()...)...); err != nil {
		return dedup.ClaimID{}, nil, err
	}
	held, err := row.held()
	return dedup.ClaimID(id), held, err
}

// lookupsAtOnce is how many statements may be in flight for one table. Fewer make larger groups, which
// spares a busy server; more make shorter waits, which counts when the network is slow. Two did best
// where it matters most, when the processor is busy.
const lookupsAtOnce = 2

// lookup gathers the claims that are asked for in one table while statements are in flight.
type lookup struct {
	turn chan struct{} // holds a value for each statement in flight

	mu   sync.Mutex
	next *lookupGroup // the group that new callers join; nil if there is none
}

// lookupGroup is the claims of one statement. Its first member runs it.
type lookupGroup struct {
	ids   []dedup.ClaimID
	done  chan struct{} // closed when found is set
	found map[dedup.ClaimID]store.Held
}

func newLookups() *[1 + db.RingDays]lookup {
	lookups := new([1 + db.RingDays]lookup)
	for table := range lookups {
		lookups[table].turn = make(chan struct{}, lookupsAtOnce)
	}
	return lookups
}

// find looks up one claim, in a group with concurrent callers. It returns nil if the claim is not found or ctx ends.
func (k *lookup) find(ctx context.Context, id dedup.ClaimID, read func([]dedup.ClaimID) map[dedup.ClaimID]store.Held) *store.Held {
	group, first := k.join(id)
	if first {
		k.run(ctx, group, read)
	}
	select {
	case <-group.done:
	case <-ctx.Done():
		return nil
	}
	if held, found := group.found[id]; found {
		return &held
	}
	return nil
}

func (k *lookup) join(id dedup.ClaimID) (group *lookupGroup, first bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.next == nil || len(k.next.ids) == maxLookup {
		k.next, first = &lookupGroup{done: make(chan struct{})}, true
	}
	k.next.ids = append(k.next.ids, id)
	return k.next, first
}

// run waits for its turn, closes the group and runs the query. If ctx ends first, all members fall back to claiming.
func (k *lookup) run(ctx context.Context, group *lookupGroup, read func([]dedup.ClaimID) map[dedup.ClaimID]store.Held) {
	defer close(group.done)
	var mine bool
	select {
	case k.turn <- struct{}{}:
		mine = true
		defer func() { <-k.turn }()
	case <-ctx.Done():
	}
	k.mu.Lock()
	if k.next == group {
		k.next = nil
	}
	k.mu.Unlock()
	if mine {
		group.found = read(group.ids)
	}
}
