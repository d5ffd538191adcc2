package outbox

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/store"
)

// A backup may hold messages that were published after it, and a broker stamps each anew. So after a restore the relay says how old
// they may be. It also leaves delayed messages alone until the replay has caught up, which may cancel them.

// dated returns the messages with an origin in each that lacks one, and may have been sent before the last restore. The argument is
// not changed, since it may be parked.
func (r *Relay) dated(ctx context.Context, messages []store.Outgoing) ([]store.Outgoing, error) {
	state, err := r.restores.Held(ctx, r.roles)
	if state.Unreadable && !r.warnedOfGrants.Swap(true) {
		r.config.Logger.WarnContext(ctx, "relay can't read whether its database was restored", "risk", "after a restore, old messages would pass for new ones",
			"next", "apply `oncebox migrate grants --for relay` again")
	}
	if err != nil || state.Until.IsZero() {
		return messages, err
	}
	if state.Open && slices.ContainsFunc(messages, func(one store.Outgoing) bool { return restore.DateOf(one.Headers).IsZero() }) {
		if state, err = whole.Load(ctx, r.roles); err != nil { // their handler may have seen the end before this relay
			return messages, err
		}
	}
	messages = slices.Clone(messages)
	for i, one := range messages {
		if at := state.Ageless(one.At.Add(-time.Microsecond)); state.Doubts(at) && restore.DateOf(one.Headers).IsZero() {
			messages[i].Headers = restore.Dated(maps.Clone(one.Headers), at)
		}
		if state.Doubts(one.At) {
			messages[i].Headers = withAge(messages[i])
		}
		if origin := restore.DateOf(messages[i].Headers); state.Doubts(origin) {
			r.warnOfLateCopies(ctx, time.Since(origin), "the database was restored")
		}
	}
	return messages, nil
}

// holdsDelayed reports whether delayed messages must wait although they are due.
func (r *Relay) holdsDelayed(ctx context.Context) (bool, error) {
	state, err := r.restores.Held(ctx, r.roles)
	return state.Holds(), err
}

// lateAfter is less than receivers usually keep their claims.
const lateAfter = 24 * time.Hour

// ageOf goes by the clock of the process for a parked message, which has no Age.
func ageOf(one store.Outgoing) time.Duration {
	if one.Age > 0 || one.At.IsZero() {
		return one.Age
	}
	return time.Since(one.At)
}

// withAge returns the headers of a message that may have been published before. If it is old, they say so, since its broker stamps it anew.
func withAge(one store.Outgoing) map[string]string {
	if ageOf(one) <= lateAfter {
		return one.Headers
	}
	all := map[string]string{headers.Stored: one.At.UTC().Format(time.RFC3339Nano)}
	maps.Copy(all, one.Headers)
	return all
}

// warnOfLateCopies is for messages that may have been published before. Nothing shows whether they were, once the broker has deleted them.
func (r *Relay) warnOfLateCopies(ctx context.Context, waited time.Duration, cause string) {
	if waited > lateAfter && !r.warnedOfCopies.Swap(true) {
		r.config.Logger.WarnContext(ctx, "outbox: messages are published that may have been published days ago", "cause", cause,
			"waited", waited.Round(time.Hour), "risk", "a receiver whose retention is shorter may handle those again",
			"next", "look in the receivers' books for what was published at that time")
	}
}
