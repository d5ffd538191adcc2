package records

import (
	"sync"
	"time"
)

// An endpoint counts its new keys in memory. Only a request that completes a tenth of its scope's limit, or is at the limit, reads
// and writes the count in the table.
//
// Invariant: each process keeps less than a tenth of the limit to itself, beside the requests that it runs at once. So that is how
// far a scope can exceed the limit for each further process. No key is refused below the limit.

// mostScopes bounds the memory. Further scopes of a minute are counted in the table alone.
const mostScopes = 50_000

// newKeys are those of one minute of the store's clock.
type newKeys struct {
	mu     sync.Mutex // guards the rest, and all tallies
	minute time.Time
	scopes map[scopeName]*tally
}

type scopeName struct {
	consumer int16
	scope    string
}

// tally has the new keys of a scope.
type tally struct {
	own    int // committed by this process
	others int // by other processes, at least
	// Of its own, so many are not in the table, and so many of those are on their way there.
	unsaved, carried int
	// offered is how many of its keys the table has at most, with those of requests that have not ended.
	offered int
}

// newKey is a request on its way to being counted. The zero value is not counted.
type newKey struct {
	among *newKeys
	name  scopeName
	limit int
	// shares means that it reads and writes the table.
	shares bool

	// These are read with the key. shared is the table's count, or 0.
	now    time.Time
	shared int

	tally  *tally // nil until then
	minute time.Time
	offers bool // it carries its key to the table, with so many others
	taken  int
}

// expect decides how a key is counted, before the minute is known.
func (n *newKeys) expect(consumer int16, scope string, limit int) newKey {
	n.mu.Lock()
	defer n.mu.Unlock()
	k, soFar := newKey{among: n, name: scopeName{consumer, scope}, limit: limit}, tally{}
	found := n.scopes[k.name]
	if found != nil {
		soFar = *found
	}
	k.shares = soFar.unsaved+1 >= limit/10 || soFar.own+soFar.others+1 >= limit || found == nil && len(n.scopes) >= mostScopes
	return k
}

// isOneTooMany is called once now and shared are read.
func (k *newKey) isOneTooMany() bool {
	n := k.among
	n.mu.Lock()
	defer n.mu.Unlock()
	if minute := k.now.Truncate(time.Minute); !minute.Equal(n.minute) && !minute.Add(time.Minute).Equal(n.minute) { // it may be overtaken
		n.minute, n.scopes = minute, make(map[scopeName]*tally)
	}
	if k.minute, k.tally = n.minute, n.scopes[k.name]; k.tally == nil {
		if k.tally = new(tally); len(n.scopes) < mostScopes {
			n.scopes[k.name] = k.tally
		}
	}
	if k.now.Truncate(time.Minute).Equal(n.minute) {
		k.tally.others = max(k.tally.others, k.shared-k.tally.offered)
	}
	return max(k.tally.own+k.tally.others, k.shared) >= k.limit
}

// takeUnsaved returns the other keys that the table lacks, and their minute.
func (k *newKey) takeUnsaved() (int, time.Time) {
	k.among.mu.Lock()
	defer k.among.mu.Unlock()
	t := k.tally
	k.taken, k.offers = t.unsaved-t.carried, true
	t.carried, t.offered = t.unsaved, t.offered+k.taken+1
	return k.taken, k.minute
}

// end counts the key if it has committed. saved means that a write to the table has succeeded, if there was one.
func (k *newKey) end(committed, saved bool) {
	t := k.tally
	if t == nil {
		return
	}
	k.among.mu.Lock()
	defer k.among.mu.Unlock()
	if t.carried -= k.taken; committed {
		t.own, t.unsaved = t.own+1, t.unsaved+1
	}
	if k.offers && saved {
		t.unsaved -= k.taken + 1
	} else if k.offers {
		t.offered -= k.taken + 1
	}
}
