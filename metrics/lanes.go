package metrics

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/oncebox/oncebox/consumer"
)

// lanesPeriod is half of the longest time for which a state is remembered after a newer one.
const lanesPeriod = 15 * time.Second

// lanesState is the worst that a consumer's recent deliveries have found. A consumer may have several subscriptions, and
// the busy one must not hide one that is braking.
type lanesState struct {
	braking atomic.Bool // as of the latest

	mu                    sync.Mutex // guards the rest
	began                 time.Time  // of the current period; zero before the first delivery through lanes
	latest, current, last consumer.Lanes
}

func worse(a, b consumer.Lanes) consumer.Lanes {
	return consumer.Lanes{Oldest: max(a.Oldest, b.Oldest), Waiting: max(a.Waiting, b.Waiting), Filled: max(a.Filled, b.Filled), Braking: a.Braking || b.Braking}
}

// advance forgets periods that are over.
func (s *lanesState) advance(now time.Time) {
	switch passed := now.Sub(s.began); {
	case passed >= 2*lanesPeriod:
		s.began, s.current, s.last = now, consumer.Lanes{}, consumer.Lanes{}
	case passed >= lanesPeriod:
		s.began, s.current, s.last = s.began.Add(lanesPeriod), consumer.Lanes{}, s.current
	}
}

func (s *lanesState) note(found consumer.Lanes) {
	if found == (consumer.Lanes{}) && !s.braking.Load() { // without lanes, that is also how a brake ends
		return
	}
	s.braking.Store(found.Braking)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance(time.Now())
	s.latest, s.current = found, worse(s.current, found)
}

func (s *lanesState) worst() (found consumer.Lanes, has bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began.IsZero() {
		return found, false
	}
	s.advance(time.Now())
	return worse(s.latest, worse(s.current, s.last)), true
}

// lanesCollector has the gauges of the consumers that have lanes.
type lanesCollector struct {
	oldest, waiting, filled, braking *prometheus.Desc

	states sync.Map // *lanesState by consumer
}

func newLanesCollector() *lanesCollector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"consumer"}, nil)
	}
	return &lanesCollector{
		oldest:  desc("oncebox_lanes_floor_age_seconds", "Age of the oldest unfinished message in a consumer's lanes."),
		waiting: desc("oncebox_lanes_waiting_keys", "Ordering keys that wait in memory for a retry."),
		filled:  desc("oncebox_lanes_window_used_ratio", "Used share of the fullest window; at 1, reading waits for unfinished messages."),
		braking: desc("oncebox_lanes_braking", "1 while all messages fail, so that only few are tried."),
	}
}

func (c *lanesCollector) of(name string) *lanesState {
	stored, _ := c.states.LoadOrStore(name, new(lanesState))
	state, _ := stored.(*lanesState)
	return state
}

func (c *lanesCollector) Describe(to chan<- *prometheus.Desc) {
	for _, one := range []*prometheus.Desc{c.oldest, c.waiting, c.filled, c.braking} {
		to <- one
	}
}

func (c *lanesCollector) Collect(to chan<- prometheus.Metric) {
	for key := range c.states.Range {
		name, _ := key.(string)
		found, has := c.of(name).worst()
		if !has {
			continue
		}
		braking := 0.0
		if found.Braking {
			braking = 1
		}
		to <- gauge(c.oldest, found.Oldest.Seconds(), name)
		to <- gauge(c.waiting, float64(found.Waiting), name)
		to <- gauge(c.filled, found.Filled, name)
		to <- gauge(c.braking, braking, name)
	}
}
