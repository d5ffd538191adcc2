package items

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// The list of called records is in the order of their IDs. Recent calls are found by the lists that have a time instead: a record
// ends after its calls.

// unendedCalls has the called records that are open or released, by their last call. It only rules records out, since
// v0.3.0 has written them without it. For that a write must replace all entries of its item, as it does in [Queues].
var unendedCalls = List{Name: "q", Slot: 2}

// withLastCall adds the entry of that list to those of an intent.
func (d *intent) withLastCall(entries []Entry) []Entry {
	if len(d.Calls) == 0 || len(entries) == 0 || entries[0].List == endedRecords {
		return entries
	}
	var latest time.Time
	for _, call := range d.Calls {
		latest = rules.Latest(latest, call.FirstAt)
	}
	return append(entries, unendedCalls.entry(d, rising(latest)))
}

// calledPages are the records that remain for the next page of a query.
type calledPages struct {
	next store.CallQuery
	keys []Key
	at   time.Time
}

// ListCalled returns records for which a provider was called; see [store.RecordLister].
func (s *Store) ListCalled(ctx context.Context, which store.CallQuery, limit int) ([]store.RecordState, error) {
	matches := func(d *intent) bool {
		return d.Record != nil && slices.ContainsFunc(d.Calls, func(call store.MadeCall) bool {
			return call.Provider == which.Provider && !call.FirstAt.Before(which.Since)
		})
	}
	return s.listRecords(ctx, limit, func() (docs []*intent, err error) {
		if which.Since.IsZero() {
			return first(ctx, s, calledRecords, calledAfter(which.After), limit, matches)
		}
		pages := s.called.Swap(nil)
		if pages == nil || pages.next != which || time.Since(pages.at) > time.Minute {
			pages = &calledPages{next: which}
			pages.keys, err = s.perhapsCalled(ctx, which)
		}
		for left := pages.keys; len(left) > 0 && len(docs) < limit && err == nil; {
			var some []*intent
			keys := cut(left, min(max(limit, 8), readAtOnce))
			some, err = decodedAll[intent](s.table.Get(ctx, keys...))
			docs, left = append(docs, slices.DeleteFunc(some, func(d *intent) bool { return !matches(d) })...), left[len(keys):]
		}
		if len(docs) >= limit && err == nil {
			end := docs[limit-1]
			pages.next.After, pages.keys, pages.at = end.ID, pages.keys[slices.Index(pages.keys, end.key())+1:], time.Now()
			s.called.Store(pages)
		}
		return docs, err
	})
}

func calledAfter(id dedup.ClaimID) Span {
	return under("").after(calledRecords.entry(&intent{ID: id}).Text)
}

// perhapsCalled returns in order the records that may have a call since a time. It reads only entries.
func (s *Store) perhapsCalled(ctx context.Context, which store.CallQuery) ([]Key, error) {
	ranks, err := s.ranks(ctx, "")
	found, after := make(map[Key]bool), s.intentKey(which.After).Name
	mark := func(list List, span Span, may bool) {
		if span.Limit = readAtOnce; err != nil {
			return
		}
		err = s.walk(ctx, list, span, func(some []listed) (bool, error) {
			for _, one := range some {
				found[one.key()] = may
			}
			return true, nil
		})
	}
	// The order is that in which records move, so that one which moves meanwhile is found.
	for _, list := range []List{openRecords, releasedRecords, openRecords} {
		mark(list, under(""), true)
	}
	if s.anywhere {
		mark(unendedCalls, Span{To: rising(which.Since)}, false)
	}
	ended := falling(which.Since.Add(-s.config.Clock.Step - clocksApart))
	for _, rank := range ranks {
		for _, prefix := range []string{rank + endedRank(dedup.Completed), rank + endedRank(dedup.Failed)} {
			mark(endedRecords, Span{From: prefix, To: prefix + ended + last}, true)
		}
	}
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(found, func(key Key, may bool) bool { return !may || key.Name <= after })
	err = s.dropUncalled(ctx, which.After, found)
	return slices.SortedFunc(maps.Keys(found), func(a, b Key) int { return strings.Compare(a.Name, b.Name) }), err
}

// clocksApart is how far, beyond a step, the process that ends a record may be behind the one that has made its call.
const clocksApart = 500 * time.Millisecond

// dropUncalled removes records without any call, such as those of a guard, while that is cheaper than to read them.
func (s *Store) dropUncalled(ctx context.Context, after dedup.ClaimID, found map[Key]bool) error {
	const entriesPerItem = 10
	if len(found) <= readAtOnce {
		return nil
	}
	span, called, through, budget := calledAfter(after), make(map[Key]bool), last, entriesPerItem*len(found)
	span.Limit = readAtOnce
	err := s.walk(ctx, calledRecords, span, func(some []listed) (bool, error) {
		for _, one := range some {
			if found[one.key()] {
				called[one.key()] = true
			}
		}
		if budget -= len(some); budget < 0 {
			through = some[len(some)-1].key().Name
		}
		return budget >= 0, nil
	})
	maps.DeleteFunc(found, func(key Key, _ bool) bool { return key.Name <= through && !called[key] })
	return err
}
