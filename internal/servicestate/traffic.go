package servicestate

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// [Traffic] is the last hour of a database's services, minute by minute: what each consumer has handled, and what
// the relays have published. Processes add to one record among the contracts, through a [TrafficCounter]. The console reads it with [LoadTraffic].
//
// The counts are for the eye. A process that is killed loses those of its last seconds.

const (
	// TrafficMinutes is how many are kept.
	TrafficMinutes = 60
	// TrafficOutbox is the name under which relays count. No consumer's name begins with a space.
	TrafficOutbox = " outbox"
	// TrafficSaga is followed by a saga's name. Its Failed are the timeouts of steps, and its Handled all other events.
	TrafficSaga = " saga "
	// mostBytes bounds the record, which a list of the contracts includes. It has room for about 100 busy consumers.
	mostBytes = 64 << 10
)

// Counts are deliveries by their outcome. For the outbox, Handled are those published, and Failed those parked.
type Counts struct{ Handled, Duplicates, Failed int64 }

// Hour has the counts of each minute, the oldest first. The last minute is under way.
type Hour [TrafficMinutes]Counts

// Sum adds up all minutes.
func (h Hour) Sum() (sum Counts) {
	for _, one := range h {
		sum = Counts{sum.Handled + one.Handled, sum.Duplicates + one.Duplicates, sum.Failed + one.Failed}
	}
	return sum
}

const trafficRecord Record[Traffic] = NameTraffic

// Traffic has the last hour of all that had any traffic in it.
//
// Invariant: it is stored in JSON.
type Traffic struct {
	// Minute is the one with which each series begins, in minutes since 1970 by the store's clock.
	Minute int64             `json:"minute"`
	Series map[string]series `json:"series"`
}

// series has a count for each minute, the newest first, without the zeros at its end.
type series struct {
	Handled    []int64 `json:"handled,omitempty"`
	Duplicates []int64 `json:"duplicates,omitempty"`
	Failed     []int64 `json:"failed,omitempty"`
}

// LoadTraffic reads the record. It is empty if the store shows no contracts, also for want of a table or a right.
func LoadTraffic(ctx context.Context, st *roles.Store) (Traffic, error) {
	if st.Contracts == nil {
		return Traffic{}, nil
	}
	found, _, err := trafficRecord.Read(ctx, st)
	return found, UnlessUnprepared(err)
}

func minuteOf(at time.Time) int64 { return at.Unix() / 60 }

// HourOf returns the hour up to now, of a consumer or of the [TrafficOutbox].
func (r Traffic) HourOf(name string, now time.Time) (hour Hour) {
	own := r.Series[name]
	for i := range hour {
		back := r.Minute - minuteOf(now) + int64(TrafficMinutes-1-i)
		at := func(counts []int64) int64 {
			if back < 0 || back >= int64(len(counts)) {
				return 0
			}
			return counts[back]
		}
		hour[i] = Counts{at(own.Handled), at(own.Duplicates), at(own.Failed)}
	}
	return hour
}

func seriesOf(hour Hour) (s series) {
	for _, one := range slices.Backward(hour[:]) {
		s = series{append(s.Handled, one.Handled), append(s.Duplicates, one.Duplicates), append(s.Failed, one.Failed)}
	}
	return series{trimmed(s.Handled), trimmed(s.Duplicates), trimmed(s.Failed)}
}

func trimmed(counts []int64) []int64 {
	for len(counts) > 0 && counts[len(counts)-1] == 0 {
		counts = counts[:len(counts)-1]
	}
	return counts
}

// with returns the record as of now, with the batches added. ahead is how far the store's clock is ahead of theirs.
func (r Traffic) with(batches []batch, now time.Time, ahead time.Duration) Traffic {
	hours := make(map[string]Hour, len(r.Series))
	for name := range r.Series {
		hours[name] = r.HourOf(name, now)
	}
	for _, one := range batches {
		back := max(minuteOf(now)-minuteOf(one.at.Add(ahead)), 0)
		if back >= TrafficMinutes {
			continue
		}
		for name, counts := range one.counts {
			hour := hours[name]
			sum := &hour[TrafficMinutes-1-back]
			*sum = Counts{sum.Handled + counts.Handled, sum.Duplicates + counts.Duplicates, sum.Failed + counts.Failed}
			hours[name] = hour
		}
	}
	return trafficOf(hours, now)
}

// trafficOf takes the busiest first, for as long as there is room.
func trafficOf(hours map[string]Hour, now time.Time) Traffic {
	totals := make(map[string]int64, len(hours))
	for name, hour := range hours {
		if sum := hour.Sum(); sum != (Counts{}) {
			totals[name] = sum.Handled + sum.Duplicates + sum.Failed
		}
	}
	next, size := Traffic{Minute: minuteOf(now), Series: make(map[string]series)}, 0
	for _, name := range slices.SortedFunc(maps.Keys(totals), func(a, b string) int { return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a, b)) }) {
		own := seriesOf(hours[name])
		encoded, _ := json.Marshal(map[string]series{name: own}) // numbers always encode
		if size += len(encoded); size > mostBytes {
			break
		}
		next.Series[name] = own
	}
	return next
}
