package items

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Lists serve operators, reconcilers and erasure. No claim is decided by one, since they may lag.
var (
	// Each record is in one of these three, by its consumer and a time.
	openRecords     = List{Name: "o"} // not released, or with an unknown outcome
	releasedRecords = List{Name: "r"}
	endedRecords    = List{Name: "e"} // with the status before the time
	calledRecords   = List{Name: "p", Slot: 1}

	lettersByConsumer = List{Name: "l"}
	lettersByClaim    = List{Name: "m", Slot: 1}

	trailByTime  = List{Name: "t"}
	trailByClaim = List{Name: "u", Slot: 1}
	trailOfDrops = List{Name: "v", Slot: 2}

	looseParts   = List{Name: "x"}
	scopeCounts  = List{Name: "s"}
	allConsumers = List{Name: "c", Small: true}
	allReports   = List{Name: "w", Small: true}
)

func (l List) entry(of doc, rank ...string) Entry {
	return Entry{l, strings.Join(rank, "") + " " + of.key().Name}
}

func hexOf[T ~[16]byte](id T) string {
	array := [16]byte(id)
	return hex.EncodeToString(array[:])
}

func digest(parts ...string) [16]byte {
	sum := sha256.Sum256([]byte(dedup.JoinParts(parts...)))
	return [16]byte(sum[:16])
}

// rankOf stands for a consumer and its shadow. Readers compare the names too.
func rankOf(consumer string) string { return hexOf(digest(consumer))[:10] }

// rising orders times from 1970 to the year 4000, and falling the other way.
func rising(at time.Time) string  { return rankOfNumber(max(at.UnixMicro(), 0)) }
func falling(at time.Time) string { return rankOfNumber(1<<56 - 1 - max(at.UnixMicro(), 0)) }

// rankOfNumber has 14 digits.
func rankOfNumber(number int64) string { return strconv.FormatInt(1<<56|number, 16)[1:] }

// timeOfFalling is the inverse of falling, for a text that begins with its result.
func timeOfFalling(text string) time.Time {
	rank, _ := strconv.ParseInt(text[:14], 16, 64) // it is one
	return time.UnixMicro(1<<56 - 1 - rank).UTC()
}

// last sorts after all texts of entries and places.
const last = "~"

// under selects what begins with a prefix.
func under(prefix string) Span { return Span{From: prefix, To: prefix + last} }

// after narrows an ascending span to what follows a text.
func (s Span) after(text string) Span {
	if text != "" {
		s.From = max(s.From, text+" ")
	}
	return s
}

// listed is an entry with its group.
type listed struct {
	text  string
	group int
}

func (l listed) key() Key {
	return Key{Group: l.group, Name: l.text[strings.LastIndexByte(l.text, ' ')+1:]}
}

// walk gives see the entries of an ascending span in order, some at a time, until it returns false. span.Limit is how many
// it expects to need.
func (s *Store) walk(ctx context.Context, list List, span Span, see func([]listed) (bool, error)) error {
	const most = 1000
	groups := s.config.Groups
	if list.Small {
		groups = 1
	}
	for span.Limit = min(max(span.Limit, 8), 2*span.Limit/groups+8, most); span.From < span.To; {
		all, err := s.table.List(ctx, list, span)
		if err != nil {
			return err
		}
		var merged []listed
		complete := span.To // no group has an entry up to here that was not read
		for group, texts := range all {
			if len(texts) >= span.Limit {
				complete = min(complete, texts[len(texts)-1])
			}
			for _, one := range texts {
				merged = append(merged, listed{one, group})
			}
		}
		merged = slices.DeleteFunc(merged, func(one listed) bool { return one.text > complete })
		slices.SortFunc(merged, func(a, b listed) int { return strings.Compare(a.text, b.text) })
		if more, err := see(merged); !more || err != nil {
			return err
		}
		// Only the groups that have more are asked again, and they share the next round. Letters without a claim are all in one.
		span.Skip = make([]bool, len(all))
		left := 0
		for group, texts := range all {
			if span.Skip[group] = len(texts) == 0 || len(texts) < span.Limit && texts[len(texts)-1] <= complete; !span.Skip[group] {
				left++
			}
		}
		span = span.after(complete)
		span.Limit = min(4*span.Limit, max(span.Limit, 4*most/max(left, 1)))
	}
	return nil
}

// readAtOnce is how many items of a list are read together.
const readAtOnce = 100

// visit is walk for the docs, each of which it shows once. It passes over an entry whose item is gone, or has moved on in the list or out of the span.
// An item that has moved to a place which the walk has passed is shown at its former entry, as is a dead letter whose message has just come again.
func visit[D any, P docOf[D]](ctx context.Context, s *Store, list List, span Span, see func(P) bool) error {
	shown := make(map[Key]bool)
	return s.walk(ctx, list, span, func(all []listed) (bool, error) {
		for some := range slices.Chunk(all, min(max(span.Limit, 8), readAtOnce)) {
			var keys []Key
			for _, entry := range some {
				if !slices.Contains(keys, entry.key()) { // a list that lags may have an item twice
					keys = append(keys, entry.key())
				}
			}
			found, err := s.table.Get(ctx, keys...)
			if err != nil {
				return false, err
			}
			for _, entry := range some {
				d, err := decoded[D, P](found[slices.Index(keys, entry.key())])
				if err != nil {
					return false, err
				}
				isReached := func(now Entry) bool { return now.List == list && span.From <= now.Text && now.Text <= entry.text }
				if d == nil || shown[entry.key()] || !slices.ContainsFunc(d.base().was, isReached) {
					continue
				}
				if shown[entry.key()] = true; !see(d) {
					return false, nil
				}
			}
		}
		return true, nil
	})
}

// first returns the first docs of a span that match, up to limit.
func first[D any, P docOf[D]](ctx context.Context, s *Store, list List, span Span, limit int, matches func(P) bool) (docs []P, err error) {
	span.Limit = limit
	err = visit[D](ctx, s, list, span, func(d P) bool {
		if matches == nil || matches(d) {
			docs = append(docs, d)
		}
		return len(docs) < limit
	})
	return docs, err
}

// all returns the docs of a span.
func all[D any, P docOf[D]](ctx context.Context, s *Store, list List, span Span) ([]P, error) {
	return first[D, P](ctx, s, list, span, 1<<30, nil)
}

// tally is the first entry of a consumer, and how many it has, up to [store.MaxCount].
type tally struct {
	head  string
	count int64
}

// countByRank counts a list whose entries begin with the ranks of consumers.
func (s *Store) countByRank(ctx context.Context, list List) (counts map[string]tally, err error) {
	counts = make(map[string]tally)
	span, digits := Span{To: last, Limit: readAtOnce}, len(rankOf(""))
	for more := true; more && err == nil; {
		more = false
		err = s.walk(ctx, list, span, func(some []listed) (bool, error) {
			for i := 0; i < len(some) && !more; i++ {
				rank := some[i].text[:digits]
				counts[rank] = tally{cmp.Or(counts[rank].head, some[i].text[digits:]), counts[rank].count + 1}
				if counts[rank].count == store.MaxCount {
					more, span.From = true, rank+last
				}
			}
			return !more, nil
		})
	}
	return counts, err
}

// notNil is for the lists that callers get, which encode as [] when they are empty.
func notNil[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

func cut[T any](list []T, limit int) []T { return list[:min(limit, len(list))] }
