package outbox

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/store"
)

const (
	// firstCompare is the first pause after another relay has come or gone. The pauses then double.
	firstCompare = 500 * time.Millisecond
	// mostSampled bounds the topics that are noted between two comparisons.
	mostSampled = 16
)

// compare records where the relay publishes, and logs when another relay of the store publishes elsewhere. A relay that is alone
// asks nothing further until its share of the buckets changes.
func (s *session) compare(ctx context.Context) error {
	if s.call != nil || s.roles.Contracts == nil || s.roles.Clock == nil { // the service of a function compares at its start
		return nil
	}
	witness, said := destination.Witness{Store: s.roles, Sink: destination.Behind(s.Relay)}, ""
	for wait := firstCompare; ; wait = min(2*wait, destination.LookEvery) {
		s.turn.Lock()
		alone := s.share >= store.Buckets
		s.turn.Unlock()
		s.sampling.Lock()
		topics := slices.Collect(maps.Keys(s.sampled))
		s.sampling.Unlock()
		looking, cancel := context.WithTimeout(ctx, s.config.LeaseFor)
		split, err := witness.Look(looking, alone, topics) // the session's other loops report a database that fails
		cancel()
		if err == nil && split != "" && said == "" {
			s.config.Logger.ErrorContext(ctx, "outbox: another relay of this database publishes elsewhere, and any relay takes any message", "cause", split,
				"next", "give each program a schema of its own, or all relays the same sink")
		}
		if err == nil {
			said = split
		}
		if err == nil && !alone { // otherwise they were not recorded
			s.sampling.Lock()
			maps.DeleteFunc(s.sampled, func(topic string, _ bool) bool { return slices.Contains(topics, topic) })
			s.sampling.Unlock()
		}
		var next <-chan time.Time
		if !alone || err != nil {
			next = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.reshared:
			wait = firstCompare / 2
		case <-next:
		}
	}
}

// sample notes a topic that is published, so that the relays compare their routes for it.
func (s *session) sample(topic string) {
	s.sampling.Lock()
	defer s.sampling.Unlock()
	if s.sampled != nil && len(s.sampled) < mostSampled {
		s.sampled[topic] = true
	}
}
