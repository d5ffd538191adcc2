package items

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/store"
)

// queueSet has buckets, and the queue of delayed messages as one more.
type queueSet = metered.Buckets

const (
	delayedSet queueSet = 1 << store.Buckets
	allQueues           = metered.All | delayedSet

	// turnEvery is how long a queue goes unasked. A service's look at the outbox, each minute, comes first and counts.
	turnEvery = 65 * time.Second
	// lateBy is how long after its time a write is expected to show.
	lateBy = 5 * time.Second
)

// news is what a process knows of the queues, so that it need not ask each.
type news struct {
	mu sync.Mutex // guards the rest
	// stirred is when a queue last got a reason to be asked, by this machine's clock.
	//
	// Invariant: only a request that began later sets it to zero. A relay's first window must have all that a former owner
	// may have published.
	stirred [store.Buckets + 1]time.Time

	// These are by the server's clock.
	asked   [store.Buckets + 1]time.Time
	nextDue time.Time // of the first delayed message
}

func (n *news) each(among queueSet, do func(queue int)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for queue := range n.stirred {
		if among.Has(queue) {
			do(queue)
		}
	}
}

func (n *news) where(among queueSet, holds func(queue int) bool) (found queueSet) {
	n.each(among, func(queue int) {
		if holds(queue) {
			found |= 1 << queue
		}
	})
	return found
}

func (n *news) stir(queues queueSet) {
	n.each(queues, func(queue int) { n.stirred[queue] = time.Now() })
}

// settle notes that queues had nothing to publish at a time of this machine. now is the server's.
func (n *news) settle(queues queueSet, at, now time.Time) {
	n.each(queues, func(queue int) {
		if n.asked[queue] = now.Add(-time.Since(at)); n.stirred[queue].Before(at) {
			n.stirred[queue] = time.Time{}
		}
	})
}

// known returns the queues that are stirred, or have a message that is due.
func (n *news) known(among queueSet, now time.Time) queueSet {
	return n.where(among, func(queue int) bool {
		return !n.stirred[queue].IsZero() || queue == store.Buckets && !n.nextDue.IsZero() && !n.nextDue.After(now)
	})
}

func (n *news) unaskedSince(among queueSet, at time.Time) queueSet {
	return n.where(among, func(queue int) bool { return n.asked[queue].Before(at) })
}

// longestUnasked returns one of the queues, if there is any, and when it was asked.
func (n *news) longestUnasked(among queueSet) (one queueSet, at time.Time) {
	n.each(among, func(queue int) {
		if one == 0 || n.asked[queue].Before(at) {
			one, at = 1<<queue, n.asked[queue]
		}
	})
	return one, at
}

// queuesOf returns where messages are stored.
func queuesOf(messages ...pending) (queues queueSet) {
	for _, one := range messages {
		if one.delay > 0 {
			queues |= delayedSet
		} else {
			queues |= 1 << one.message().Bucket()
		}
	}
	return queues
}

// ring wakes this process's relays for messages that are committed.
func (t *Transactions) ring(messages ...pending) {
	t.news.stir(queuesOf(messages...))
	t.appended.Ring()
}

// announced returns the queues that have announcements, and those that may have messages without any.
func (t *Transactions) announced(ctx context.Context, among queueSet) (named, unsure queueSet, err error) {
	n, now := &t.news, t.now()
	if unsure = n.where(among, func(queue int) bool { return n.asked[queue].IsZero() }); unsure == among {
		return 0, unsure, nil
	}
	_, since := n.longestUnasked(among &^ unsure)
	span := Span{From: rankBusy + rising(since.Add(-lateBy)), To: rankDelayed + rising(now.Add(metered.PollMax)), Limit: readAtOnce}
	found, err := t.table.List(ctx, announcements, span)
	if err != nil || len(found[0]) >= span.Limit {
		return 0, among, err
	}
	for _, text := range found[0] {
		switch rank, name, _ := strings.Cut(text, " "); {
		case strings.HasPrefix(rank, rankDelayed):
			named |= delayedSet
		case strings.HasPrefix(rank, rankRow):
			bucket, _ := strconv.ParseUint(name[1:], 16, 8) // see queueOf
			named |= 1 << bucket
		case !strings.HasSuffix(name, hexOf(t.announcer.process)):
			until, _ := strconv.ParseInt(rank[1:], 16, 64) // see rising
			unsure |= n.unaskedSince(among, time.UnixMicro(until).Add(lateBy))
		}
	}
	return named & among, unsure, nil
}

// endOf returns the first or the last row of a bucket, or nil.
func (t *Transactions) endOf(ctx context.Context, bucket int, descending bool) (*rowDoc, error) {
	began := time.Now()
	rows, err := queued[rowDoc](ctx, t, queueOf(bucket), Span{To: last, Descending: descending, Limit: 1})
	switch {
	case err != nil:
		return nil, err
	case len(rows) == 0:
		t.news.settle(1<<bucket, began, t.now())
		return nil, nil
	}
	t.news.stir(1 << bucket)
	return rows[0], nil
}

// firstDelayed returns up to limit delayed messages, by one request.
func (t *Transactions) firstDelayed(ctx context.Context, limit int) ([]*delayedDoc, error) {
	n, began := &t.news, time.Now()
	found, _, err := t.queues.Range(ctx, delayedQueue, Span{To: last, Limit: limit})
	docs, err := decodedAll[delayedDoc](found, err)
	if err != nil {
		return nil, err
	}
	var due time.Time
	if len(docs) > 0 {
		due = docs[0].Due
	}
	n.each(delayedSet, func(int) { n.nextDue = due })
	n.settle(delayedSet, began, t.now())
	return docs, nil
}
