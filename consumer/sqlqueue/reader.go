package sqlqueue

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
)

const (
	// firstPoll is the initial poll interval of an empty table. It doubles up to PollInterval.
	firstPoll = 2 * time.Millisecond
	// settleWithin is how long an ack waits to be sent together with other acks and the next poll.
	settleWithin = 50 * time.Millisecond
	// mostAhead limits prefetching to this many messages, or one batch. aheadFor limits how long they wait, since
	// another process may be idle. That does not apply to a stream, which has one reader at a time.
	mostAhead, aheadFor = 100, 20 * time.Millisecond
	// longestRest is the longest backoff while the database is unavailable.
	longestRest = 2 * time.Second
)

// keep narrows the reader's lease to the messages in flight, and releases the rest.
const keep = `UPDATE {reading} SET taken = $3 WHERE messages = $1 AND reader = $2`

// reader is one subscription without lanes. Its workers deliver deals (chunks of messages) and report the outcomes. run owns the
// state and makes one database round trip at a time: each stores the new outcomes and fetches messages for idle
// workers.
type reader struct {
	config   Config
	log      *subscription.Log
	id       string
	tables   names
	table    table
	workers  int
	handover *subscription.Handover[*row]
	deals    chan []*row
	words    chan word
	idler    *idler // nil for a queue

	failed *word // the nacked message of a stream; only its single worker uses it

	// Only run uses the remaining fields.
	dealt     int                // deals that are not done
	done      int                // deals that were done since the last trip
	ahead     int                // deals to prefetch
	held      map[int64]struct{} // offsets in flight
	acked     []*row             // not stored yet
	nacked    []nacked           // not stored yet
	abandoned bool               // a handler is still running after CloseTimeout
	told      time.Time          // when the last trip was made
	leased    time.Time          // when the last lease began
	tidied    time.Time          // when expired leases were last deleted
	poll      time.Duration
}

// word is a worker's report of a message's outcome. A nil row means that the worker has finished a deal.
type word struct {
	row    *row
	became subscription.Outcome
	away   time.Duration
}

func newReader(config Config, topic, id string, tables names, found table, output *subscription.Output) *reader {
	r := &reader{
		config: config, id: id, tables: tables, table: found, workers: config.Concurrency,
		log:   subscription.NewLog(config.Logger, watermill.LogFields{"topic": topic}),
		words: make(chan word, 2*mostAhead), held: make(map[int64]struct{}),
	}
	if found.inOrder() {
		r.workers = 1
	}
	r.deals = make(chan []*row, r.workers+mostAhead)
	r.handover = &subscription.Handover[*row]{
		Output: output, Log: r.log, Batch: config.Batch, NackDelay: config.NackDelay,
		Message: func(ctx context.Context, one *row) *message.Message { return one.delivery(ctx, found) },
		Settle: func(one *row, became subscription.Outcome, away time.Duration) (goOn bool) {
			if became == subscription.Nacked && found.inOrder() {
				r.failed = &word{one, became, away}
				return false
			}
			r.words <- word{one, became, away}
			return true
		},
	}
	return r
}

// run delivers messages until stopping ends, and waits for those in flight.
func (r *reader) run(ctx, stopping, patience context.Context) {
	var workers sync.WaitGroup
	for range r.workers {
		workers.Go(func() {
			for some := range r.deals {
				r.work(ctx, stopping, patience, some)
				r.words <- word{}
			}
		})
	}
	defer workers.Wait()
	defer close(r.deals)
	talking, end := outlasting(ctx, patience)
	defer end()
	if r.table.inOrder() {
		var stop func()
		r.idler, stop = newIdler(ctx, r.config, r.tables)
		defer stop()
	}

	for stopping.Err() == nil {
		each := r.each()
		taken, err := r.trip(talking, each*max(0, r.workers+r.ahead-r.dealt))
		for some := range slices.Chunk(taken, each) {
			r.deals <- some
			r.dealt++
		}
		if rest := r.rest(len(taken), err); r.idler != nil && err == nil && r.dealt == 0 && len(r.held) == 0 {
			r.poll = r.idler.wait(stopping, rest)
		} else {
			r.listen(stopping, rest)
		}
	}
	for r.dealt > 0 {
		r.done = 0
		r.listen(talking, r.config.Lease/3)
		_, _ = r.trip(talking, 0)
	}
	r.leave(talking)
}

// work delivers messages. In a stream, a nacked message is redelivered on its own before later ones follow.
func (r *reader) work(ctx, stopping, patience context.Context, some []*row) {
	if !r.table.inOrder() { // and several workers
		r.handover.Deliver(ctx, stopping, patience, some)
		return
	}
	for most := len(some); most > 0; {
		r.failed = nil
		r.handover.Deliver(ctx, stopping, patience, some[:most])
		if r.failed == nil {
			some = some[most:]
			most = len(some)
			continue
		}
		if !deadline.Sleep(stopping, r.failed.away) {
			return
		}
		some = some[slices.Index(some, r.failed.row):]
		most = 1
	}
}

// each returns the size of a deal, and updates how many deals to prefetch.
func (r *reader) each() int {
	each, done := r.handover.Room(), r.done
	r.done = 0
	if r.table.inOrder() {
		return max(each, mostAhead)
	}
	r.ahead = min(int(time.Duration(done)*aheadFor/max(time.Since(r.told), 1)), max(1, mostAhead/each))
	return each
}

// trip stores outcomes, takes up to room messages, and renews the lease of those in flight.
func (r *reader) trip(ctx context.Context, room int) (taken []*row, err error) {
	renews := len(r.held) > 0 && time.Since(r.leased) > r.config.Lease/3
	if room == 0 && !renews && len(r.acked) == 0 && len(r.nacked) == 0 {
		return nil, nil
	}
	r.told = time.Now()
	trip := r.table.settle(r.acked, r.nacked)
	tidies := r.told.Sub(r.tidied) > r.config.Lease
	if room > 0 || renews {
		r.table.take(trip, slices.Collect(maps.Keys(r.held)), room, r.config.Lease, func(one *row) { taken = append(taken, one) })
		if tidies {
			r.table.tidy(trip)
		}
	}
	if err := send(ctx, r.config.Pool, r.log, r.tables, trip); err != nil {
		return nil, err
	}
	r.table.stored()
	for _, one := range taken {
		r.held[one.offset] = struct{}{}
	}
	if renews || len(taken) > 0 {
		r.leased = r.told
	}
	if tidies {
		r.tidied = r.told
	}
	r.acked, r.nacked = nil, nil
	return taken, nil
}

// rest returns how long the next trip can wait, unless a worker runs out of messages first.
func (r *reader) rest(taken int, err error) time.Duration {
	switch {
	case err != nil:
		r.poll = min(2*max(r.poll, firstPoll), longestRest)
	case r.dealt >= r.workers:
		return r.config.Lease / 3
	case taken > 0:
		r.poll = min(firstPoll, r.config.PollInterval)
	default:
		r.poll = min(2*max(r.poll, firstPoll), r.config.PollInterval)
	}
	if len(r.held) > 0 {
		return min(r.poll, r.config.Lease/3) // the next trip renews their lease
	}
	return r.poll
}

// listen collects the workers' reports until one is about to run out of messages, or rest has passed.
func (r *reader) listen(ctx context.Context, rest time.Duration) {
	timer := time.NewTimer(rest)
	defer timer.Stop()
	for r.done == 0 || r.dealt >= r.workers+(r.ahead+1)/2 || len(r.words) > 0 {
		select {
		case said := <-r.words:
			r.hear(said)
			if len(r.acked)+len(r.nacked) == 1 {
				timer.Reset(min(rest, time.Until(r.told.Add(settleWithin))))
			}
		case <-timer.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

// hear records a worker's report.
func (r *reader) hear(said word) {
	if said.row == nil {
		r.dealt--
		r.done++
		return
	}
	switch said.became {
	case subscription.Acked:
		r.acked = append(r.acked, said.row)
	case subscription.Nacked:
		if said.away > 0 {
			r.nacked = append(r.nacked, nacked{said.row.offset, said.away})
		}
	case subscription.Abandoned: // it is held until the lease is over
		if !r.abandoned {
			r.log.Info(stillRunning, nil)
		}
		r.abandoned = true
		return
	}
	delete(r.held, said.row.offset)
}

// leave stores the remaining outcomes and releases this reader's messages.
func (r *reader) leave(ctx context.Context) {
	_, err := r.trip(ctx, 0)
	switch {
	case err != nil:
	case !r.abandoned:
		err = execute(ctx, r.config.Pool, r.tables.in(giveUp), r.tables.messages, r.id)
	case !r.table.inOrder():
		err = execute(ctx, r.config.Pool, r.tables.in(keep), r.tables.messages, r.id, slices.Collect(maps.Keys(r.held)))
	}
	if err != nil {
		r.log.Error(notStored, err, nil)
	}
}
