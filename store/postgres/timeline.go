package postgres

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
)

// readTimeline reads the cluster's identifier and its timeline, which increases with each promotion and
// is NULL on a replica. Timelines are per cluster: pg_upgrade creates a new one and restarts the count.
const readTimeline = `
  (SELECT system_identifier FROM pg_control_system()),
  CASE WHEN NOT pg_is_in_recovery() THEN ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::bigint END`

type timeline struct{ cluster, number *int64 }

// timelines holds the newest timeline that a store has seen in each cluster. An old primary restarted
// beside the new one accepts writes that are later discarded, and lacks the claims made since. Fencing
// it is the cluster's job, but a store that has seen the new primary also refuses the old one.
type timelines struct {
	unanswered atomic.Bool // the server does not let this role ask

	mu     sync.Mutex // guards the rest
	newest map[int64]int64
}

var (
	errNotAsked   = errors.New("timeline was not asked for")
	errOldPrimary = errors.New("server is an old primary that is back beside the one that has taken over: stop it, or what is written to it will be lost")
)

// meet notes a timeline, and refuses one that is older than another of its cluster.
func (t *timelines) meet(at timeline) error {
	if at.cluster == nil || at.number == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if newest := t.newest[*at.cluster]; *at.number < newest {
		return fmt.Errorf("%w (its timeline is %d, the newest is %d)", errOldPrimary, *at.number, newest)
	}
	if t.newest == nil {
		t.newest = make(map[int64]int64)
	}
	t.newest[*at.cluster] = *at.number
	return nil
}

// notAnswered stops querying the timeline after an error that is not transient. Managed servers may
// forbid the query, and would log each refusal.
func (t *timelines) notAnswered(err error) {
	for _, class := range []string{"40", "53", "57"} {
		if strings.HasPrefix(sqlState(err), class) {
			return
		}
	}
	t.unanswered.Store(true)
}
