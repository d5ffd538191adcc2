package cli

import (
	"cmp"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// StateText is [StateOf] for people. They know "released" as what an operator does at the risk of a second charge.
func StateText(state string) string {
	return cmp.Or(map[string]string{"unresolved": "unknown", "released": "waiting", "owned": "running"}[state], state)
}

// StateOf returns a record's state as one word, for programs.
func StateOf(one store.RecordState) string {
	switch record := one.Record; {
	case record.Unresolved(one.Now, 0):
		return "unresolved"
	case record.Status == dedup.Processing && record.Released:
		return "released"
	case record.Status == dedup.Processing:
		return "owned"
	}
	return strings.ToLower(string(one.Record.Status))
}

// OutboxView is the state of the outbox as it is printed.
type OutboxView struct {
	Oldest  Age          `json:"oldest_seconds"`
	Relays  int          `json:"relays"`
	Unowned int          `json:"buckets_unowned"`
	Parked  int64        `json:"parked"`
	Dead    int64        `json:"dead"`
	Delayed int64        `json:"delayed"`
	Bytes   Size         `json:"bytes"`
	Buckets []BucketView `json:"buckets,omitempty"`
}

// BucketView is the state of a bucket as it is printed.
type BucketView struct {
	Bucket   int   `json:"bucket"`
	Owned    bool  `json:"owned"`
	Epoch    int64 `json:"epoch"`
	SavedAgo Age   `json:"saved_ago_seconds"`
	Oldest   Age   `json:"oldest_seconds"`
}

// ViewOfOutbox returns the view of an outbox, without its buckets.
func ViewOfOutbox(state store.OutboxState) OutboxView {
	view := OutboxView{
		Relays: state.Relays, Parked: state.Parked, Dead: state.Dead, Delayed: state.Delayed, Bytes: Size(state.Bytes), Oldest: Age(state.Oldest()),
	}
	for _, one := range state.Buckets {
		if !one.Owned {
			view.Unowned++
		}
	}
	return view
}

// SweepStateView says when a part was swept last.
type SweepStateView struct {
	Part    store.SweepPart `json:"part"`
	DoneAt  Instant         `json:"done_at"`
	Ago     Age             `json:"done_ago_seconds"`
	Removed int64           `json:"removed"`
}

// ViewOfSweep returns the view of a part's last sweep, at the store's time.
func ViewOfSweep(one store.SweepState, now time.Time) SweepStateView {
	return SweepStateView{one.Part, Instant(one.DoneAt), Since(now, one.DoneAt), one.Removed}
}

// Unknown is the cell for what nobody knows. A dash would pass for nothing.
const Unknown = "unknown"

// OrUnknown returns the cell for a count that may be unknown.
func OrUnknown(count *int64) any {
	if count == nil {
		return Unknown
	}
	return *count
}
