package streams_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// span is a transaction on the judge's clock, which is read before BEGIN and after COMMIT.
type span struct {
	began, committed int
	commits          bool // set before COMMIT is sent
}

// sent is a message, as its producer has noted it.
type sent struct {
	*span
	id, key string
	event   bool
	number  int
}

// precedes reports whether a message must be handled before another of its sequence.
func (s *sent) precedes(other *sent) bool {
	return s.span == other.span && s.number < other.number || s.committed != 0 && s.committed < other.began
}

// sequence names the messages among which a group keeps the order.
type sequence struct{ group, key string }

// judge knows what was sent and handled, and asks oncebox nothing.
type judge struct {
	mu      sync.Mutex
	clock   int
	sent    map[string]*sent
	handled map[string]map[*sent]bool // by group
	latest  map[sequence]*sent        // of the transaction that began last
	within  map[sequence]map[*span]*sent
	counts  map[string]int
	last    map[string]string // the ID of each group's last delivery, which tells a loss from a long repetition
}

func newJudge() *judge {
	j := &judge{
		sent: map[string]*sent{}, handled: map[string]map[*sent]bool{}, latest: map[sequence]*sent{},
		within: map[sequence]map[*span]*sent{}, counts: map[string]int{}, last: map[string]string{},
	}
	for _, g := range groups {
		j.handled[g.name] = map[*sent]bool{}
	}
	return j
}

// tick advances the clock, and makes a note at that time.
func (j *judge) tick(note func(now int)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.clock++
	note(j.clock)
}

func (j *judge) count(what string) { j.tick(func(int) { j.counts[what]++ }) }

// add notes a message, and returns its ID: its key, and the times of BEGIN and of now.
func (j *judge) add(in *span, key string, event bool) (id string) {
	j.tick(func(now int) {
		id = fmt.Sprintf("%s/%d/%d", key, in.began, now)
		j.sent[id] = &sent{in, id, key, event, now}
	})
	return id
}

// handle judges a delivery.
func (j *judge) handle(role, name, id string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	one := j.sent[id]
	if one == nil || !one.commits {
		return fmt.Errorf("not committed: %s gives %s to %s", role, id, name)
	}
	if j.last[name] = id; j.handled[name][one] {
		j.counts["repeated by "+role]++
		return nil
	}
	j.handled[name][one] = true
	j.counts["delivered by "+role]++
	in := sequence{group: name}
	if one.event || strings.HasSuffix(name, "lanes") {
		in.key = one.key
	}
	for _, earlier := range []*sent{j.latest[in], j.within[in][one.span]} {
		if earlier != nil && one.precedes(earlier) {
			return fmt.Errorf("reordered: %s gives %s to %s after %s", role, id, name, earlier.id)
		}
	}
	if j.latest[in] == nil {
		j.within[in] = map[*span]*sent{}
	}
	if j.within[in][one.span] = one; j.latest[in] == nil || j.latest[in].began < one.began {
		j.latest[in] = one
	}
	return nil
}

// missing names a committed message that is due in a group, and was not handled there.
func (j *judge) missing(due func(group, *sent) bool) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, one := range j.sent {
		for _, g := range groups {
			if one.committed != 0 && due(g, one) && !j.handled[g.name][one] {
				return fmt.Errorf("lost or held up: %s has not got %s, and is at %s", g.name, one.id, j.last[g.name])
			}
		}
	}
	return nil
}

func TestJudge_NoticesEachFault(t *testing.T) {
	j := newJudge()
	first, second, overlapping := &span{1, 3, true}, &span{4, 5, true}, &span{2, 6, true}
	a1, a2, b, late := j.add(first, "a", false), j.add(first, "a", false), j.add(second, "b", false), j.add(overlapping, "a", false)
	require.ErrorContains(t, j.handle(reader, "plain", j.add(&span{}, "a", false)), "not committed")
	for _, id := range []string{b, late, b} {
		require.NoError(t, j.handle(reader, "plain", id))
		require.NoError(t, j.handle(reader, "lanes", id))
	}
	require.ErrorContains(t, j.handle(reader, "plain", a1), "reordered")
	require.ErrorContains(t, j.missing(func(g group, _ *sent) bool { return g.name == "plain" }), a2)
	require.NoError(t, j.handle(reader, "lanes", a2))
	require.ErrorContains(t, j.handle(reader, "lanes", a1), "reordered")
}
