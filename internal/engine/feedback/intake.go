package feedback

import (
	"container/list"
	"math"
	"sync"
	"time"
)

// Intake follows the messages that a process takes from a queue, whose broker only counts those that wait. A queue gives out its oldest
// message first. So once the process has taken as many as were waiting, or fewer are left, it knows which of its own are that old.
// It is safe for concurrent use, and a nil Intake does nothing.
type Intake struct {
	mu    sync.Mutex // guards the rest
	open  list.List  // the number of each message that is neither acked nor returned
	taken int64
	// last is the highest number that a message can have which was in the queue at the time asked.
	last            int64
	asked, finished time.Time
}

// Take is for each message that arrives. Pass the result to Settle.
func (q *Intake) Take() *list.Element {
	if q == nil {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.taken++
	return q.open.PushBack(q.taken)
}

// Settle is for a message that is acked, or else goes back to the queue.
func (q *Intake) Settle(taken *list.Element, acked bool) {
	if q == nil {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if number, _ := q.open.Remove(taken).(int64); !acked && number <= q.last {
		q.last = math.MaxInt64
	}
}

// Finished takes the number of messages that were waiting at a time. It returns the time up to which all have left the queue, and this
// process has acked its share. That is zero until it is known.
func (q *Intake) Finished(at time.Time, waiting int64) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	for !q.finished.Equal(at) {
		if q.asked.IsZero() {
			q.asked, q.last = at, math.MaxInt64
		}
		q.last = min(q.last, q.taken+waiting)
		oldest := q.taken + 1
		if first := q.open.Front(); first != nil {
			oldest, _ = first.Value.(int64)
		}
		if oldest <= q.last {
			break
		}
		q.finished, q.asked = q.asked, time.Time{}
	}
	return q.finished
}
