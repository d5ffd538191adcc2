package items

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// What the commands ask beyond the roles of package store.

// EachCiphertext shows what would be lost with its key: each encrypted dead letter. what is its kind, in the plural.
func (s *Store) EachCiphertext(ctx context.Context, see func(what string, ciphertext []byte)) (err error) {
	span := under("")
	span.Limit = searchedAtOnce
	read := visit(ctx, s, lettersByConsumer, span, func(d *letterDoc) bool {
		var b body
		if _, b, err = s.wholeLetter(ctx, d); errors.Is(err, store.ErrNoLetter) {
			err = nil
		} else if b.Sealed {
			see("dead letters", b.Payload)
		}
		return err == nil
	})
	if read = cmp.Or(read, err); read == nil {
		read = visit(ctx, s, endedRecords, span, func(d *intent) bool {
			var record *rules.Record
			if record, err = s.withAnswer(ctx, d); err == nil && record.Answer.Sealed {
				see("stored answers", record.Answer.Body)
			}
			return err == nil
		})
	}
	return failed("read ciphertexts", cmp.Or(read, err))
}

// EachCiphertext shows what would be lost with its key: each encrypted dead letter and message. what is its kind, in the plural.
func (t *Transactions) EachCiphertext(ctx context.Context, see func(what string, ciphertext []byte)) error {
	show := func(what string, b body) {
		if b.Sealed {
			see(what, b.Payload)
		}
	}
	err := eachQueued(ctx, t, delayedQueue, under(""), func(d *delayedDoc) error { show("delayed messages", d.body); return nil })
	for bucket := 0; bucket < store.Buckets && err == nil; bucket++ {
		err = eachQueued(ctx, t, queueOf(bucket), under(""), func(d *rowDoc) error { show("unpublished messages", d.body); return nil })
	}
	if err == nil {
		err = eachQueued(ctx, t, parkedQueue, under(""), func(d *parkedDoc) error {
			var b body
			_, err := t.join(ctx, 0, d.Content, b.fields)
			show("parked messages", b)
			return err
		})
	}
	if err != nil {
		return failed("read ciphertexts", err)
	}
	return t.base.EachCiphertext(ctx, see)
}

// NoteRelayRun records in the outbox's audit who publishes to a broker, and why.
func (t *Transactions) NoteRelayRun(ctx context.Context, who, why, broker string) error {
	return t.record(ctx, "note relay", store.TrailEntry{About: store.AboutOutbox, Verb: "relay", Who: who, Why: why, Detail: broker})
}

// CountOverdue counts the delayed messages that were due up to a time, and returns the store's time.
func (t *Transactions) CountOverdue(ctx context.Context, until time.Time) (count int64, now time.Time, err error) {
	err = t.do(ctx, "count delayed messages", func() error {
		now = t.now()
		return eachQueued(ctx, t, delayedQueue, Span{To: rising(until) + last}, func(*delayedDoc) error { count++; return nil })
	})
	return count, now, err
}

// CountStoredUntil counts the parked messages that were stored up to a time and are still retried, except those behind a dead one.
func (t *Transactions) CountStoredUntil(ctx context.Context, until time.Time) (count int64, err error) {
	docs, err := t.parked(ctx, "")
	eachRetried(docs, func(d *parkedDoc) {
		if !d.head.At.After(until) {
			count++
		}
	})
	return count, failed("count parked messages", err)
}

// CountParkedUntil counts the messages that have been parked for a while, among the first 100 of each bucket; see
// [store.ParkedCounter].
func (t *Transactions) CountParkedUntil(ctx context.Context, until time.Time) (count int64, since time.Time, err error) {
	sample, err := t.sampleParked(ctx)
	eachRetried(sample.docs, func(d *parkedDoc) {
		if !d.ParkedAt.After(until) {
			count, since = count+1, rules.Earliest(since, d.ParkedAt)
		}
	})
	return count, since, failed("count parked messages", err)
}

func eachRetried(docs []*parkedDoc, see func(*parkedDoc)) {
	retried := make(rules.Retried)
	for _, d := range docs {
		if retried.See(d.bare(d.RetryAt)) {
			see(d)
		}
	}
}
