package outbox

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store"
)

// voice tracks the outages that a relay has logged.
type voice struct {
	out      time.Time   // start of the broker or topic outage; zero if there is none
	told     bool        // the outage was logged
	broker   logs.Outage // regardless of topics
	database logs.Outage // sessions end early
	ring     logs.Outage // it can't be emptied
	listener logs.Outage // other processes can't wake the relay
	deaf     bool        // and never will
	lost     logs.Tally  // buckets
	keyless  logs.Tally  // messages can't be decrypted
	refused  logs.Tally  // messages are parked for a fault of their own
}

// logOut logs an outage of the broker or a topic.
func (s *session) logOut(ctx context.Context, err error) {
	s.telling.Lock()
	defer s.telling.Unlock()
	if s.voice.out.IsZero() { // it is over already
		return
	}
	s.voice.told = true
	s.config.Logger.WarnContext(ctx, "outbox: messages can't be published; they wait, and no attempt is counted", "error", err)
}

// logRecovered is called under the lock that logOut takes.
func (s *session) logRecovered(ctx context.Context) {
	if s.voice.told {
		s.config.Logger.InfoContext(ctx, "outbox: messages are published again", "after", time.Since(s.voice.out).Round(time.Millisecond))
	}
	s.voice.out, s.voice.told = time.Time{}, false
}

// logFailed logs a database failure. logWorking logs the recovery once a session has lasted wellFor.
func (r *Relay) logFailed(ctx context.Context, of *logs.Outage, err error) {
	of.Log(ctx, r.config.Logger, err, "outbox: the relay can't use its database; messages wait", "")
}

func (s *session) logWorking(ctx context.Context) {
	lived := time.Since(s.began)
	if lived < wellFor {
		return
	}
	if took, ends := s.voice.database.Worked(); ends {
		s.config.Logger.InfoContext(ctx, "outbox: the relay can use its database again", "after", (took - lived).Round(time.Millisecond))
	}
}

// logLost is called for each bucket that is lost. A freeze costs all at once, so it logs once a minute.
func (s *session) logLost(ctx context.Context, cause error) {
	if errors.Is(cause, ErrFenced) { // a sink may also say so because its connection has failed
		s.voice.lost.Log(ctx, s.config.Logger, slog.LevelWarn, "", "outbox: this relay has lost buckets at the broker; they are taken over", "error", cause)
		return
	}
	s.voice.lost.Log(ctx, s.config.Logger, slog.LevelWarn, "", "outbox: this relay was silent for too long, and has lost buckets; others publish them")
}

// logUnreadable logs, at most once a minute, that a parked message can't be decrypted.
func (s *session) logUnreadable(ctx context.Context, one store.Outgoing) {
	s.voice.keyless.Log(ctx, s.config.Logger, slog.LevelError, "", "outbox: message is parked until a relay has its key",
		"topic", one.Topic, "message", one.Number, "error", one.Unreadable)
}

// logRefused logs, at most once a minute for each topic, that a message is parked after its first attempt. The reason may hold data.
func (s *session) logRefused(ctx context.Context, one store.Outgoing) {
	s.voice.refused.Log(ctx, s.config.Logger, slog.LevelWarn, one.Topic, "outbox: message is refused, and is parked for a retry",
		append([]any{"topic", one.Topic, "message", one.Number}, s.roles.Next("outbox", "parked")...)...)
}

// logRing logs when emptying the ring starts and stops failing.
func (s *session) logRing(ctx context.Context, err error) {
	s.voice.ring.Log(ctx, s.config.Logger, err, "outbox: what was published can't be removed; the table grows", "outbox: what was published is removed again")
}

// logListening logs when listening starts and stops failing.
func (s *session) logListening(ctx context.Context, err error) {
	s.voice.listener.Log(ctx, s.config.Logger, err,
		"outbox: the relay can't listen; messages of other processes wait for its next poll", "outbox: the relay listens again")
}

// logDeaf notes that the relay will never listen.
func (s *session) logDeaf(ctx context.Context, err error) {
	s.voice.deaf = true
	s.config.Logger.InfoContext(ctx, "outbox: other processes can't wake this relay; their messages wait for its next poll",
		"reason", err, "poll_max", s.config.PollMax)
}

// logDead reports each message that was marked dead, with the command that shows it. The reason is not
// logged: it may hold data.
func (s *session) logDead(ctx context.Context, dead []store.Parked) {
	for _, one := range dead {
		facts := []any{"topic", one.Topic, "message", one.Number, "attempts", one.Attempts}
		before := strconv.FormatInt(one.Number-1, 10)
		facts = append(facts, s.roles.Next("outbox", "parked", "--dead", "--after", before, "--limit", "1")...)
		s.config.Logger.WarnContext(ctx, "outbox: message is dead, and stays parked", facts...)
	}
}
