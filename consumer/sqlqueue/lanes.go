package sqlqueue

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// gatherFor is how long a poll waits for more room in a window that is nearly full, so that it is not made for one row.
const gatherFor = 5 * time.Millisecond

// laneReader is one subscription to a stream with lanes: one tenure after another.
type laneReader struct {
	config  Config
	log     *subscription.Log
	tables  names
	idler   *idler
	lanes   *subscription.Lanes[inLane]
	feeding sync.WaitGroup // has an entry for each tenure that is read, or has handlers running

	mu             sync.Mutex // is held during a trip, and guards the rest
	stream         *stream
	standing       string
	leased, tidied time.Time
}

// inLane is a row with the progress before it.
type inLane struct {
	*row
	before []int64
}

// tenure is a time in which a reader has the group's messages from its position on, without a gap.
type tenure struct {
	floor atomic.Pointer[[]int64] // the progress up to which all is finished; nil until a row is read
	risen chan struct{}           // has a value when floor has changed
	end   context.CancelFunc      // stops its deliveries

	// The reader's mutex guards the rest.
	last, kept []int64 // the progress of reading, and the floor that was stored last
	front      string  // the UUID of the highest row that was read
	server     int64   // from which the first row was read
	lost       bool    // the group is another reader's, or somewhere else
}

func newLaneReader(config Config, topic string, tables names, from *stream, output *subscription.Output) *laneReader {
	if config.OrderingKey == nil {
		config.OrderingKey = storedKey
	}
	log := subscription.NewLog(config.Logger, watermill.LogFields{"topic": topic})
	return &laneReader{
		config: config, log: log, tables: tables, stream: from, standing: tables.in(findStanding),
		lanes: &subscription.Lanes[inLane]{
			Output: output, Log: log, Concurrency: config.Concurrency, Batch: config.Batch, Window: config.Buffer, NackDelay: config.NackDelay,
			Message: func(ctx context.Context, one inLane, _ int) *message.Message { return one.delivery(ctx, from) },
		},
	}
}

// run delivers messages until stopping ends, and waits for those in flight.
func (r *laneReader) run(ctx, stopping, patience context.Context) {
	talking, end := outlasting(ctx, patience)
	defer end()
	var stop func()
	r.idler, stop = newIdler(ctx, r.config, r.tables)
	defer stop()
	var err error
	for stopping.Err() == nil {
		owning, end := context.WithCancel(stopping)
		current := &tenure{risen: make(chan struct{}, 1), end: end}
		source := r.lanes.Open(ctx, owning, patience, subscription.Hooks[inLane]{Floor: current.raise})
		closed := make(chan struct{})
		r.feeding.Go(func() {
			defer close(closed)
			defer source.Close()
			r.feed(talking, owning, current, source)
		})
		err = r.keep(talking, current, owning.Done(), closed)
		end()
	}
	r.feeding.Wait()
	if patience.Err() != nil { // the lease is left to run out
		r.log.Info(stillRunning, nil)
	} else if err == nil {
		err = execute(talking, r.config.Pool, r.tables.in(giveUp), r.tables.messages, r.stream.reader)
	}
	if err != nil {
		r.log.Error(notStored, err, nil)
	}
}

// raise is the tenure's [subscription.Hooks].Floor.
func (t *tenure) raise(one inLane, through bool) {
	floor := one.before
	if through {
		floor = one.after
	}
	t.floor.Store(&floor)
	select {
	case t.risen <- struct{}{}:
	default:
	}
}

// feed moves rows into the lanes until owning ends.
func (r *laneReader) feed(talking, owning context.Context, t *tenure, source *subscription.Source[inLane]) {
	var rest time.Duration
	stream := feedback.SourceOf(r.tables.messages)
	for owning.Err() == nil {
		room := source.Room()
		if room < r.config.Buffer/4 && deadline.Sleep(owning, gatherFor) {
			room = source.Room()
		}
		if owning.Err() != nil {
			return
		}
		taken, err := r.trip(talking, t, room)
		entries := make([]subscription.Entry[inLane], len(taken))
		for i, one := range taken {
			entries[i] = subscription.Entry[inLane]{One: one, Stamp: one.created, Place: stream.At(uint64(one.transaction))} //nolint:gosec // no ID is negative
		}
		source.SetKeys(entries, r.config.OrderingKey, func(one inLane) (*message.Message, bool) { return one.message(), r.stream.doubt.Load() > 0 })
		source.Put(entries...)
		switch {
		case err != nil:
			rest = min(2*max(rest, firstPoll), longestRest)
		case len(taken) == room:
			rest = 0
		case len(taken) > 0:
			rest = min(firstPoll, r.config.PollInterval)
		default:
			rest = r.idler.wait(owning, min(2*max(rest, firstPoll), r.config.PollInterval))
			continue
		}
		deadline.Sleep(owning, rest)
	}
}

// keep saves the floor and renews the lease, also while feed waits. It returns when the tenure is lost, or with the error
// of the last trip when its source is closed.
func (r *laneReader) keep(talking context.Context, t *tenure, ended, closed <-chan struct{}) error {
	renewal := time.NewTicker(r.config.Lease / 6)
	defer renewal.Stop()
	for !r.hasLost(t) {
		select {
		case <-closed:
			_, err := r.trip(talking, t, 0)
			return err
		case <-ended:
			ended = nil
		case <-renewal.C:
			_, _ = r.trip(talking, t, 0) // it logs its error, and the next one makes up for it
		case <-t.risen:
			select {
			case <-time.After(settleWithin):
				_, _ = r.trip(talking, t, 0)
			case <-closed:
			}
		}
	}
	return nil
}

func (r *laneReader) hasLost(t *tenure) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return t.lost
}

// trip saves the floor, takes up to room rows, and renews the lease if any is unfinished. It makes no round trip if there
// is nothing to do.
func (r *laneReader) trip(ctx context.Context, t *tenure, room int) ([]inLane, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, floor, now := r.stream, t.floor.Load(), time.Now()
	holds := floor != nil && !slices.Equal(*floor, t.last)
	var finished []*row
	if floor != nil && !slices.Equal(*floor, t.kept) {
		highest := streams.Front(t.last) // a server that has this row has given out all IDs before it
		finished = []*row{{place: place{highest[0], highest[1]}, uuid: t.front, server: t.server, after: *floor}}
	}
	if renews := holds && now.Sub(r.leased) > r.config.Lease/3; t.lost || room == 0 && finished == nil && !renews {
		return nil, nil
	}
	var last []int64
	if holds { // otherwise another reader may have had its turn since
		last = t.last
	}
	trip := s.settle(finished, nil)
	var taken []*row
	s.takeAfter(trip, last, holds, room, r.config.Lease, func(one *row) { taken = append(taken, one) })
	stands := true
	if floor != nil {
		r.askStanding(trip, t, streams.Front(*floor), &stands)
	}
	if now.Sub(r.tidied) > r.config.Lease {
		s.tidy(trip)
		r.tidied = now
	}
	if err := send(ctx, r.config.Pool, r.log, r.tables, trip); err != nil {
		return nil, err
	}
	if s.stored(); s.wrote && finished != nil {
		t.kept = *floor
	}
	if r.leased = now; !stands {
		t.lost = true
		t.end()
		return nil, nil
	}
	return t.read(s.start, taken), nil
}

// findStanding returns the group's front, and whether the reader may go on: the server is $7, no other holds the group, and the highest row
// that it has read is there still, unless the group has passed it. After a failover that has lost that row, new rows may
// come before it.
const findStanding = `
WITH reached AS MATERIALIZED (SELECT ` + streams.Progress + ` AS progress FROM {offsets} AS place WHERE consumer_group = $2::text)
SELECT progress[cardinality(progress) - 1], progress[cardinality(progress)],
  ` + serverStart + ` = $7::bigint
  AND NOT EXISTS (SELECT FROM {reading} WHERE messages = $1::text AND consumer_group = $2::text AND reader <> $3::uuid AND until > now())
  AND (progress[cardinality(progress) - 1:] = ARRAY[$4::bigint, $5::bigint]
    OR EXISTS (SELECT FROM {messages} WHERE transaction_id = $4::bigint::text::xid8 AND "offset" = $5::bigint AND uuid::text = $6::text))
FROM reached`

// askStanding finds out whether the tenure goes on. The position is still the old one if it was locked.
func (r *laneReader) askStanding(trip *pgx.Batch, t *tenure, floor [2]int64, stands *bool) {
	s, front := r.stream, streams.Front(t.last)
	trip.Queue(r.standing, s.messages, s.group, s.reader, front[0], front[1], t.front, t.server).Query(func(found pgx.Rows) error {
		*stands = false // if the group was deleted
		_, err := pgx.ForEachRow(found, []any{&s.moved[0], &s.moved[1], stands}, func() error {
			*stands = *stands && (s.moved == floor || s.moved == s.saved)
			return nil
		})
		return err
	})
}

// read notes the rows of a trip, which follow the progress start.
func (t *tenure) read(start []int64, taken []*row) []inLane {
	if first := start; len(taken) > 0 && t.floor.CompareAndSwap(nil, &first) {
		t.kept, t.server = first, taken[0].server
	}
	all := make([]inLane, len(taken))
	for i, one := range taken {
		all[i], start, t.last = inLane{one, start}, one.after, one.after
		if streams.Front(one.after)[0] == one.transaction {
			t.front = one.uuid
		}
	}
	return all
}
