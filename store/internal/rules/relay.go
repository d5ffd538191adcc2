package rules

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

// Rounds is [rounds.Handle], for a backend in a module of its own.
type Rounds = rounds.Handle

// RoundsOf is [rounds.HandleOf].
func RoundsOf(owner rounds.Holder, save rounds.Save) Rounds { return rounds.HandleOf(owner, save) }

// CheckLease checks the length of a relay's lease.
func CheckLease(request store.LeaseRequest) error {
	if request.For < time.Second {
		return fmt.Errorf("lease buckets: For: %v is less than a second", request.For)
	}
	return nil
}

// Share returns how many buckets a relay should hold beside the other live ones.
func Share(relay store.RelayID, others []store.RelayID) int {
	before, alive := 0, len(others)+1
	for _, other := range others {
		if bytes.Compare(other[:], relay[:]) < 0 {
			before++
		}
	}
	if before < store.Buckets%alive {
		return store.Buckets/alive + 1
	}
	return store.Buckets / alive
}

// Holdup chooses the parked messages to retry. Show it those of a bucket that are not released, in order.
type Holdup struct {
	store.Holdup
	// Limit and Except are as in [store.HoldupReader]. Without Runs, only the first message of each key is due.
	Limit  store.Limit
	Except []string
	Runs   bool

	stopped map[string]bool // has each key that was seen
	size    int
}

// See looks at the next message, whose Wait is the time until its next attempt. Its payload has the given size. See
// reports whether it has added the message to Due.
func (h *Holdup) See(one store.Parked, size int) bool {
	if h.stopped == nil {
		h.stopped = make(map[string]bool)
	}
	stopped, seen := h.stopped[one.Key]
	first := one.Key == "" || !seen
	if one.Key != "" && first {
		h.Keys = append(h.Keys, one.Key)
	}
	if !first && (!h.Runs || stopped) {
		return false
	}
	waits := one.Wait > 0 && !one.Dead
	if waits && first && (h.Next == 0 || one.Wait < h.Next) {
		h.Next = one.Wait
	}
	full := len(h.Due) >= h.Limit.Messages || h.Runs && h.size >= h.Limit.Bytes
	stopped = one.Dead || waits || full || slices.Contains(h.Except, one.Topic)
	if h.stopped[one.Key] = stopped; !stopped {
		one.Wait = 0
		h.size, h.Due = h.size+size, append(h.Due, one)
	}
	return !stopped
}

// Retried tells the parked messages that are still retried from those that are dead, or behind a dead one. Make one, and
// show it all of them in order.
type Retried map[string]bool

// See reports whether the next message is still retried.
func (blocked Retried) See(one store.Parked) bool {
	if one.Dead && !one.Released && one.Key != "" {
		blocked[one.Key] = true
	}
	return !one.Dead && !blocked[one.Key]
}

// Edited returns headers after [store.Operator.EditHeaders].
func Edited(headers, set map[string]string, unset []string) map[string]string {
	edited := make(map[string]string, len(headers)+len(set))
	maps.Copy(edited, headers)
	maps.Copy(edited, set)
	for _, name := range unset {
		delete(edited, name)
	}
	return edited
}

// EditDetail returns what the audit trail says of such an edit, or an error if it changes nothing.
func EditDetail(set map[string]string, unset []string) (string, error) {
	if len(set)+len(unset) == 0 {
		return "", errors.New("edit headers: nothing to change")
	}
	return strings.Join(slices.Concat(slices.Sorted(maps.Keys(set)), unset), ", "), nil
}
