package outbox

import (
	"context"
	"errors"
	"fmt"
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

var errElsewhere = errors.New("an older relay of this database publishes elsewhere, and any relay takes any message")

// elsewhere is the error of a relay that stops for an older one.
func elsewhere(split string) error {
	return fmt.Errorf("%w (%s): give each program a schema of its own, or all relays the same sink; to change the sink, first stop the older relays", errElsewhere, split)
}

// compares reports whether the relay can be compared with others. The service of a function does that at its start.
func (s *session) compares() bool {
	return s.call == nil && s.roles.Contracts != nil && s.roles.Clock != nil
}

// refuseOtherBroker comes before the relay takes a bucket. If the store does not answer, compare asks again.
func (s *session) refuseOtherBroker(ctx context.Context) error {
	if !s.compares() || s.roles.Operator == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.config.LeaseFor)
	defer cancel()
	witness := destination.Witness{Store: s.roles, Sink: destination.Behind(s.Relay)}
	if split, _ := witness.AgainstLast(ctx); split == "" {
		return nil
	}
	state, _ := s.roles.Operator.State(ctx)
	if split, _ := witness.AgainstLast(ctx); split != "" && state.Relays > 0 { // a relay records its broker before it counts
		return elsewhere(split)
	}
	_, _ = witness.Look(ctx, true, nil)
	return nil
}

// compare records where the relay publishes, and fails when an older relay of the store publishes elsewhere. A relay that is alone
// asks nothing further until its share of the buckets changes.
func (s *session) compare(ctx context.Context) error {
	if !s.compares() {
		return nil
	}
	witness := destination.Witness{Store: s.roles, Sink: destination.Behind(s.Relay)}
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
		if err == nil && split != "" {
			return elsewhere(split)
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
