package items

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/metered"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Any number of messages may be parked behind a dead one. This file keeps what runs again and again from reading them all.

// mostCounted is how many delayed messages a look reads, and how many parked ones of each bucket.
const mostCounted = 100

// parkedSample has the first parked messages of each bucket, in order. cut are the buckets that may have more.
type parkedSample struct {
	docs []*parkedDoc
	cut  metered.Buckets
}

// sampleParked takes one request unless many are parked.
func (t *Transactions) sampleParked(ctx context.Context) (sample parkedSample, err error) {
	for from := 0; from < store.Buckets; {
		found, more, err := t.queues.Range(ctx, parkedQueue, Span{From: inBucket(from), To: last, Limit: mostCounted})
		docs, err := decodedAll[parkedDoc](found, err)
		switch {
		case err != nil:
			return sample, err
		case !more || len(docs) == 0:
			from = store.Buckets
		case docs[0].Bucket == docs[len(docs)-1].Bucket:
			sample.cut, from = sample.cut|1<<docs[0].Bucket, docs[0].Bucket+1
		default:
			from = docs[len(docs)-1].Bucket
			docs = slices.DeleteFunc(docs, func(d *parkedDoc) bool { return d.Bucket == from })
		}
		sample.docs = append(sample.docs, docs...)
	}
	slices.SortStableFunc(sample.docs, func(a, b *parkedDoc) int { return cmp.Compare(a.Order, b.Order) })
	return sample, nil
}

func (s parkedSample) where(holds func(*parkedDoc) bool) (buckets metered.Buckets) {
	for _, d := range s.docs {
		if holds(d) {
			buckets |= 1 << d.Bucket
		}
	}
	return buckets
}

// blocking returns the buckets that may have a message which is not released.
func (s parkedSample) blocking() metered.Buckets {
	return s.cut | s.where(func(d *parkedDoc) bool { return !d.Released })
}

func (s parkedSample) due(now time.Time) metered.Buckets {
	held := rules.Holdup{Limit: store.Limit{Messages: len(s.docs)}}
	return s.where(func(d *parkedDoc) bool { return !d.Released && held.See(d.bare(now), 0) })
}

// parking is what a process remembers of parked messages.
type parking struct {
	mu    sync.Mutex // guards the rest
	parks int64      // calls of Park that have returned
	// bare is under which epoch a bucket had no parked message at all. Only its owner can change that.
	bare    [store.Buckets]int64
	stalled [store.Buckets]*stalled
	turnAt  time.Time
}

func (p *parking) with(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

// turnOf returns the buckets once in turnEvery.
func (p *parking) turnOf(cut metered.Buckets, now time.Time) (turn metered.Buckets) {
	p.with(func() {
		if cut != 0 && now.Sub(p.turnAt) > turnEvery {
			turn, p.turnAt = cut, now
		}
	})
	return turn
}

// unparked returns those of the buckets in which nothing is parked, except released messages.
func (t *Transactions) unparked(ctx context.Context, buckets []int, held []store.LeasedBucket) ([]int, error) {
	var epochs, bare [store.Buckets]int64
	for _, one := range held {
		epochs[one.Cursor.Bucket] = one.Cursor.Epoch
	}
	p, parks := &t.parking, int64(0)
	p.with(func() { parks, bare = p.parks, p.bare })
	buckets = slices.DeleteFunc(slices.Clone(buckets), func(bucket int) bool { return bucket < 0 || bucket >= store.Buckets })
	if !slices.ContainsFunc(buckets, func(bucket int) bool { return epochs[bucket] == 0 || bare[bucket] != epochs[bucket] }) {
		return buckets, nil
	}
	sample, err := t.sampleParked(ctx)
	if err != nil {
		return nil, err
	}
	filled := sample.where(func(*parkedDoc) bool { return true })
	p.with(func() {
		for _, bucket := range buckets {
			if p.parks == parks && !filled.Has(bucket) {
				p.bare[bucket] = epochs[bucket]
			}
		}
	})
	return slices.DeleteFunc(buckets, sample.blocking().Has), nil
}

// orderedDoc is replaced with each change of an operator to a parked message.
type orderedDoc struct {
	stored
	At time.Time
}

func (*orderedDoc) key() Key          { return Key{Name: "qordered"} }
func (d *orderedDoc) fields(c *codec) { c.times(&d.At) }

// stalled is a bucket whose many parked messages are all dead, or behind a dead one. That holds until its item or the
// orderedDoc is replaced.
type stalled struct {
	keys      []string
	revisions []int64
}

// unlessStalled returns the holdup of a bucket. It calls read, which also says whether the bucket is stalled, unless that is known.
func (t *Transactions) unlessStalled(ctx context.Context, bucket int, read func() (store.Holdup, bool, error)) (store.Holdup, error) {
	if bucket < 0 || bucket >= store.Buckets {
		return store.Holdup{}, nil
	}
	var was *stalled
	p, is := &t.parking, new(stalled)
	if p.with(func() { was = p.stalled[bucket] }); was != nil {
		found, err := t.table.Get(ctx, bucketKey(bucket), new(orderedDoc).key())
		if err != nil {
			return store.Holdup{}, err
		}
		is.revisions = []int64{found[0].Revision, found[1].Revision}
		if slices.Equal(was.revisions, is.revisions) {
			return store.Holdup{Keys: slices.Clone(was.keys)}, nil
		}
	}
	held, stalls, err := read()
	if is.keys = slices.Clone(held.Keys); !stalls || err != nil {
		is = nil
	}
	p.with(func() { p.stalled[bucket] = is })
	return held, err
}
