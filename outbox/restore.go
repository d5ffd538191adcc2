package outbox

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// A backup may hold messages that were published after it, and a broker stamps each anew. So after a restore the relay says how old
// they may be. It also leaves delayed messages alone until the replay has caught up, which may cancel them.

// dated returns the messages with an origin in each that lacks one, and may have been sent before the last restore. The argument is
// not changed, since it may be parked.
func (r *Relay) dated(ctx context.Context, messages []store.Outgoing) ([]store.Outgoing, error) {
	state, err := r.restores.Held(ctx, r.roles)
	if err != nil || state.Until.IsZero() {
		return messages, err
	}
	if state.Open && slices.ContainsFunc(messages, func(one store.Outgoing) bool { return restore.DateOf(one.Headers).IsZero() }) {
		if state, err = servicestate.LoadRestore(ctx, r.roles); err != nil { // their handler may have seen the end before this relay
			return messages, err
		}
	}
	messages = slices.Clone(messages)
	for i, one := range messages {
		if at := state.Ageless(one.At.Add(-time.Microsecond)); state.Doubts(at) && restore.DateOf(one.Headers).IsZero() {
			messages[i].Headers = restore.Dated(maps.Clone(one.Headers), at)
		}
		if origin := restore.DateOf(messages[i].Headers); state.Doubts(origin) {
			r.warnOfLateCopies(ctx, time.Since(origin), "the database was restored")
			if isAgeless := origin.Equal(state.Ageless(state.Until)); !isAgeless && !state.From.IsZero() { // a lost copy is no older than the backup
				messages[i].Headers = withAge(messages[i].Headers, restore.Later(origin, state.From))
			}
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

// withAge returns the headers of a message that may have been published since a time. If that is long ago they say so, since its broker stamps it anew.
func withAge(own map[string]string, since time.Time) map[string]string {
	if since.IsZero() || time.Since(since) <= lateAfter {
		return own
	}
	all := map[string]string{headers.Stored: since.UTC().Format(time.RFC3339Nano)}
	maps.Copy(all, own)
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
