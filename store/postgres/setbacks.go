package postgres

import (
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repeats"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Some failures don't show whose fault they are: a COMMIT that took too long, statements that failed when they were
// prepared together, a connection that was lost under the handler. They are not counted, but the store remembers the
// claim, so that the next runs find out.

// tooManyLosses is the number of runs in a row that must lose their connection before the message is blamed. Each of
// them has taken its claim first, so the server worked in between.
const tooManyLosses = 4

// setbacks are the claims whose last run had such a failure. Their next run is careful: queued statements run at
// once, and deferred triggers before COMMIT, with the handler's time. The number of a claim is that of the connections
// it has lost.
type setbacks struct{ repeats.Counts[dedup.ClaimID] }

// lost notes that the handler of a claim has lost its connection. It returns an error if that is the message's fault.
func (s *setbacks) lost(claim dedup.ClaimID) error {
	if losses := s.Add(claim, 1); losses >= tooManyLosses {
		return fmt.Errorf("%w: this message has lost it %d times in a row; look for an ignored timeout or rows left open", db.ErrOwnFault, losses)
	}
	return nil
}

// careful reports whether the only claim of a unit has had a setback.
func (s *shared) careful() bool {
	return len(s.handlers) == 1 && s.setbacks.Has(s.handlers[0].outgoing.ids.Claim)
}

// beCareful makes the next run careful, if the unit has only one claim. The claims of a batch come alone first.
func (s *shared) beCareful() bool {
	if len(s.handlers) == 1 {
		s.setbacks.Add(s.handlers[0].outgoing.ids.Claim, 0)
	}
	return len(s.handlers) == 1
}
