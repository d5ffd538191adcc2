package items

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// bucketDoc is a bucket's owner and cursor.
type bucketDoc struct {
	stored
	store.Cursor
	SavedAt time.Time
	// Passed are the messages of the last page. They are published or parked, and perhaps not deleted yet.
	Passed []rowID
}

func bucketKey(bucket int) Key { return Key{Name: fmt.Sprintf("q%x", bucket)} }

func (d *bucketDoc) key() Key { return bucketKey(d.Bucket) }

func (d *bucketDoc) fields(c *codec) {
	number(c, &d.Bucket)
	c.id((*[16]byte)(&d.Relay))
	number(c, &d.Epoch)
	c.texts(&d.Prev, &d.Cur, &d.Mark)
	number(c, &d.Last)
	number(c, &d.High)
	number(c, &d.Ahead)
	c.times(&d.SavedAt)
	each(c, &d.Passed, (*rowID).fields)
}

func (d *bucketDoc) isHeldBy(cursor store.Cursor) bool {
	return d != nil && d.Relay == cursor.Relay && d.Epoch == cursor.Epoch
}

func (d *bucketDoc) take(cursor store.Cursor, now time.Time) {
	if d.Cursor = cursor; cursor.Ahead >= 0 {
		d.SavedAt = now
	}
}

func (d *bucketDoc) savedAgo(now time.Time) time.Duration { return max(now.Sub(d.SavedAt), 0) }

func (d *bucketDoc) leased(now time.Time) store.LeasedBucket {
	cursor := d.Cursor
	if !cursor.Between() { // late messages may have come in front of the published ones
		cursor.Ahead = store.UnknownAhead
	}
	return store.LeasedBucket{Cursor: cursor, SavedAgo: d.savedAgo(now)}
}

// relaysDoc has the leases: a relay holds all its buckets until one time. Each takeover replaces it too.
type relaysDoc struct {
	stored
	Origin [16]byte
	Relays []relay
}

type relay struct {
	ID    store.RelayID
	Until time.Time
}

func (*relaysDoc) key() Key { return Key{Name: "relays"} }

func (d *relaysDoc) fields(c *codec) {
	c.id(&d.Origin)
	each(c, &d.Relays, func(one *relay, c *codec) {
		c.id((*[16]byte)(&one.ID))
		c.times(&one.Until)
	})
}

// keepLive forgets one relay, and those whose leases are over. It returns the others.
func (d *relaysDoc) keepLive(except store.RelayID, now time.Time) []store.RelayID {
	d.Relays = slices.DeleteFunc(d.Relays, func(one relay) bool { return one.ID == except || !one.Until.After(now) })
	return rules.Mapped(d.Relays, func(one relay) store.RelayID { return one.ID })
}

// leaseKeys returns the key of the relays, and then those of the buckets.
func leaseKeys() []Key {
	keys := []Key{new(relaysDoc).key()}
	for bucket := range store.Buckets {
		keys = append(keys, bucketKey(bucket))
	}
	return keys
}

// leasesIn decodes the items of those keys. It returns new docs for those that don't exist yet.
func (t *Transactions) leasesIn(found []Item, err error) (relays *relaysDoc, buckets []*bucketDoc, _ error) {
	if err == nil {
		relays, err = decoded[relaysDoc](found[0])
	}
	for bucket := 0; bucket < store.Buckets && err == nil; bucket++ {
		var d *bucketDoc
		d, err = decoded[bucketDoc](found[1+bucket])
		buckets = append(buckets, cmp.Or(d, &bucketDoc{Cursor: store.Cursor{Bucket: bucket, Prev: nothingLeft}, SavedAt: t.now()}))
	}
	return cmp.Or(relays, &relaysDoc{Origin: randomID()}), buckets, err
}

// changeLeases is change for the relays and all buckets. A relay that is alone need not read them: no other can have taken a
// bucket while the item of the relays is unchanged. afterPause means that it has not written that just before.
//
// Invariant: if build writes anything, it replaces the item of the relays.
func (t *Transactions) changeLeases(ctx context.Context, doing string, id store.RelayID, afterPause bool, build func(*edit, *relaysDoc, []*bucketDoc)) error {
	keys, isOther := leaseKeys(), func(one relay) bool { return one.ID != id }
	left := t.owned.take(keys[0])
	guessed := slices.Concat(left, t.owned.peek(keys[1:]...))
	if was, _ := decodedAll[relaysDoc](left, nil); len(was) == 0 || len(guessed) < len(keys) ||
		slices.ContainsFunc(was[0].Relays, isOther) || afterPause && !t.undisturbed.Load() {
		guessed = nil
	}
	return t.change(ctx, doing, func(e *edit) (err error) {
		found := e.known
		if !e.guessing {
			found, err = t.table.Get(ctx, keys...)
		}
		relays, buckets, err := t.leasesIn(found, err)
		if err != nil {
			return err
		}
		if afterPause {
			t.undisturbed.Store(len(left) > 0 && left[0].Revision == relays.revision)
		}
		if !e.guessing {
			t.correctOwned(buckets, found[1:])
		}
		build(e, relays, buckets)
		return nil
	}, guessed...)
}

// correctOwned is given buckets as they were read. It remembers only free ones, since an owner may have written meanwhile.
func (t *Transactions) correctOwned(buckets []*bucketDoc, found []Item) {
	for i, d := range buckets {
		switch known := t.owned.peek(d.key()); {
		case d.Relay == store.RelayID{}:
			t.owned.add(found[i])
		case len(known) > 0 && known[0].Revision != d.revision:
			t.owned.take(d.key())
		}
	}
}

// renew registers a relay that keepLive has left out.
func (t *Transactions) renew(e *edit, relays *relaysDoc, request store.LeaseRequest) {
	relays.Relays = append(relays.Relays, relay{request.Relay, t.now().Add(request.For + t.config.Skew)})
	e.own(*e.putAnnouncing(relays))
}

func (t *Transactions) takeOver(e *edit, d *bucketDoc, by store.RelayID) {
	d.Relay, d.Epoch = by, d.Epoch+1
	e.own(e.put(d))
	e.then = append(e.then, func(context.Context) {
		if len(d.Passed) == 0 { // nothing is left to delete
			t.pages.Saved(d.Cursor, nil)
		}
	})
}

// Lease renews what a relay holds and takes its share; see [store.Outbox].
func (t *Transactions) Lease(ctx context.Context, request store.LeaseRequest) (lease store.Lease, err error) {
	if err := rules.CheckLease(request); err != nil {
		return lease, err
	}
	if err := t.vet(ctx); err != nil {
		return lease, failed("lease buckets", err)
	}
	err = t.changeLeases(ctx, "lease buckets", request.Relay, true, func(e *edit, relays *relaysDoc, buckets []*bucketDoc) {
		others := relays.keepLive(request.Relay, e.at)
		t.renew(e, relays, request)
		lease = store.Lease{Origin: hexOf(relays.Origin), Share: rules.Share(request.Relay, others)}
		lease.Buckets = t.holdShare(e, request, lease.Share, buckets, others)
	})
	if err != nil {
		return store.Lease{}, err
	}
	for _, one := range lease.Buckets {
		t.pages.Forget(request.Relay, one.Cursor.Bucket, one.Cursor.Epoch)
	}
	lease.Unparked, err = t.unparked(ctx, request.Unparked, lease.Buckets)
	return lease, failed("lease buckets", err)
}

func (t *Transactions) holdShare(e *edit, request store.LeaseRequest, share int, buckets []*bucketDoc, others []store.RelayID) (held []store.LeasedBucket) {
	for _, d := range buckets {
		if d.Relay == request.Relay {
			share--
		}
	}
	for _, d := range buckets {
		idle := slices.IndexFunc(request.Idle, func(one store.Cursor) bool { return one.Bucket == d.Bucket && d.isHeldBy(one) })
		if idle >= 0 {
			if d.take(request.Idle[idle], e.at); t.pages.IsClean(d.Cursor) {
				d.Passed = nil
			}
		}
		takes := d.Relay == request.Relay && request.Fresh
		if d.Relay != request.Relay && share > 0 && !slices.Contains(others, d.Relay) {
			takes, share = true, share-1
		}
		if takes {
			t.takeOver(e, d, request.Relay)
			e.then = append(e.then, func(context.Context) { t.news.stir(1 << d.Bucket) })
		} else if idle >= 0 {
			e.own(e.put(d))
		}
		if d.Relay == request.Relay {
			held = append(held, d.leased(e.at))
		}
	}
	return held
}

// fenced changes a bucket that the cursor's relay holds. passed replaces its passed messages, unless there are none.
func (t *Transactions) fenced(ctx context.Context, doing string, cursor store.Cursor, passed []rowID, change func(e *edit, d *bucketDoc) error) error {
	key := bucketKey(cursor.Bucket)
	return t.change(ctx, doing, func(e *edit) error {
		d, err := load[bucketDoc](ctx, e, key)
		if !d.isHeldBy(cursor) {
			return cmp.Or(err, store.ErrLeaseLost)
		}
		if len(passed) > 0 || t.pages.IsClean(cursor) {
			d.Passed = passed
		}
		err = change(e, d)
		e.own(e.put(d))
		return err
	}, t.owned.take(key)...)
}

// fewRows of the largest size fit into one write.
const fewRows = 8

// save stores a cursor with the changes of more, if any, and deletes the messages that it has passed.
func (t *Transactions) save(ctx context.Context, doing string, cursor store.Cursor, more func(e *edit, d *bucketDoc) error) error {
	passed := t.pages.PassedBy(cursor)
	// A call waits for the end of a borrowed bucket, so that takes one request for a few more units.
	atOnce := more == nil && len(passed) <= fewRows && cursor.Between() && strings.HasPrefix(cursor.Prev, wholeQueue)
	err := t.fenced(ctx, doing, cursor, passed, func(e *edit, d *bucketDoc) error {
		d.take(cursor, e.at)
		for i := 0; atOnce && i < len(passed); i++ {
			e.unset(rowKey(passed[i]))
		}
		if more == nil {
			return nil
		}
		return more(e, d)
	})
	if len(passed) == 0 {
		return err
	}
	if err == nil && !atOnce {
		err = failed(doing, t.queues.Remove(ctx, rules.Mapped(passed, rowKey)...))
	}
	t.pages.Saved(cursor, err)
	return err
}

// Save stores a cursor, and deletes the messages that it has passed; see [store.Outbox].
func (t *Transactions) Save(ctx context.Context, cursor store.Cursor) error {
	return t.save(ctx, "save cursor", cursor, nil)
}

// Release saves a cursor and gives its bucket back; see [store.Outbox].
func (t *Transactions) Release(ctx context.Context, cursor store.Cursor) error {
	defer t.pages.Forget(cursor.Relay, cursor.Bucket, 0)
	return t.save(ctx, "release bucket", cursor, func(_ *edit, d *bucketDoc) error {
		d.Relay = store.RelayID{}
		return nil
	})
}

// Leave releases a relay's buckets and unregisters it; see [store.Outbox].
func (t *Transactions) Leave(ctx context.Context, id store.RelayID) error {
	defer func() {
		for bucket := range store.Buckets {
			t.pages.Forget(id, bucket, 0)
		}
	}()
	return t.changeLeases(ctx, "leave", id, false, func(e *edit, relays *relaysDoc, buckets []*bucketDoc) {
		relays.keepLive(id, e.at)
		e.own(*e.putAnnouncing(relays))
		for _, d := range buckets {
			if d.Relay != id {
				continue
			}
			if t.pages.IsClean(d.Cursor) {
				d.Passed = nil
			}
			d.Relay = store.RelayID{}
			e.own(e.put(d))
		}
	})
}

// State returns a summary of the outbox, without its size; see [store.Operator]. To count a message is to read it, so it counts
// up to 100 delayed messages or 1 MB of them, and up to 100 parked ones in each bucket.
//
// Invariant: the reads follow the way of a message: delayed, in a bucket, parked. One that moves meanwhile may count twice, but is not missed.
func (t *Transactions) State(ctx context.Context) (state store.OutboxState, err error) {
	err = t.do(ctx, "look at outbox", func() error {
		delayed, err := t.firstDelayed(ctx, mostCounted)
		if err != nil {
			return err
		}
		state.Delayed = int64(len(delayed))
		relays, buckets, err := t.leasesIn(t.table.Get(ctx, leaseKeys()...))
		if err != nil {
			return err
		}
		live := relays.keepLive(store.RelayID{}, t.now())
		state.Relays, state.Buckets = len(live), make([]store.BucketState, store.Buckets)
		err = Together(store.Buckets, func(i int) (err error) {
			d := buckets[i]
			state.Buckets[i] = store.BucketState{Bucket: i, Owned: slices.Contains(live, d.Relay), Epoch: d.Epoch, SavedAgo: d.savedAgo(t.now())}
			state.Buckets[i].Oldest, err = t.oldest(ctx, d)
			return err
		})
		if err != nil {
			return err
		}
		return t.countParked(ctx, &state)
	})
	return state, err
}

// oldest returns the age of the first message that is not passed.
func (t *Transactions) oldest(ctx context.Context, d *bucketDoc) (time.Duration, error) {
	row, err := t.endOf(ctx, d.Bucket, false)
	if row == nil {
		return 0, err
	}
	rows, waits := []*rowDoc{row}, func(row *rowDoc) bool { return !slices.Contains(d.Passed, row.ID) }
	if !waits(row) {
		rows, err = queued[rowDoc](ctx, t, queueOf(d.Bucket), Span{To: last, Limit: len(d.Passed) + 1})
	}
	if at := slices.IndexFunc(rows, waits); at >= 0 {
		return max(t.now().Sub(rows[at].head.At), time.Microsecond), nil
	}
	return 0, err
}

func (t *Transactions) countParked(ctx context.Context, state *store.OutboxState) error {
	parked, err := t.sampleParked(ctx)
	if err != nil {
		return err
	}
	for _, d := range parked.docs {
		if d.Dead {
			state.Dead++
		} else {
			state.Parked++
		}
	}
	return nil
}
