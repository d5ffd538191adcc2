package outbox

import (
	"context"
	"errors"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/internal/deadline"
)

// longestDeafness is the longest pause between two attempts to listen, each of which opens a connection.
const longestDeafness = 30 * time.Second

// listen wakes the opener when other processes commit messages. Its failures don't end the session, since polling
// finds those messages too. It ends with the session, so that it follows the relay to another server.
func (s *session) listen(ctx context.Context) error {
	if s.config.NoListen || s.call != nil || s.roles.Listening == nil || s.voice.deaf {
		return nil
	}
	pause := backoff.NewExponentialBackOff()
	pause.InitialInterval, pause.MaxInterval = firstRest, longestDeafness
	for {
		var since time.Time
		err := s.roles.Listening.ListenForAppends(ctx, func() {
			if since.IsZero() {
				since = time.Now()
				s.logListening(ctx, nil)
				signal(s.asked) // for what was missed, and for writers that have not noticed the listener yet
			}
			signal(s.woken)
		})
		switch {
		case ctx.Err() != nil:
			return nil //nolint:nilerr // the end of ctx is how it stops
		case errors.Is(err, errors.ErrUnsupported):
			s.logDeaf(ctx, err)
			return nil
		case !since.IsZero() && time.Since(since) > longestRest:
			pause.Reset()
		}
		wait := pause.NextBackOff()
		if wait > wellFor { // a failure of the whole database would have ended the session by now
			s.logListening(ctx, err)
		}
		if !deadline.Sleep(ctx, wait) {
			return nil //nolint:nilerr // likewise
		}
	}
}

// signal fills a channel that has room for one signal, unless it is full.
func signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}
