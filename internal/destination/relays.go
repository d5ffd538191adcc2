package destination

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Relays compare where they publish in a record of their own. A relay renews its target only while the
// record has a different one. So a different target that was renewed after a relay's start belongs to one that has run beside it.

const relaysRecord servicestate.Record[relays] = servicestate.NameRelays

const (
	// LookEvery is how often a relay that is not alone must call [Witness.Look].
	LookEvery = time.Minute
	// keepTarget is how long a target counts after its renewal.
	keepTarget = 3 * LookEvery
	// keepTopic and mostTopics bound the topics whose routes are compared, since each entity may have its own.
	keepTopic, mostTopics = time.Hour, 32
	// probeTopic lets relays compare their routes before either has published.
	probeTopic = "oncebox.probe"
)

type relays struct {
	Targets []target `json:"relay_targets"`
	// Topics are some that were published, each with the store's time then.
	Topics map[string]time.Time `json:"relay_topics,omitempty"`
}

// target is where some relays publish.
type target struct {
	Broker Broker `json:"broker"`
	// Routes say by topic where a probe would go.
	Routes  map[string]string `json:"routes,omitempty"`
	Renewed time.Time         `json:"renewed"`
	// Began is when the relay that has renewed it started. v0.7.0 stores none.
	Began time.Time `json:"began,omitzero"`
}

// against describes two targets that are known to differ, and is empty otherwise.
func (t target) against(other target) string {
	a, b := t.Broker, other.Broker
	if a.IsOther(b) {
		return "one relay publishes to " + a.String() + ", and another to " + b.String()
	}
	for _, topic := range slices.Sorted(maps.Keys(t.Routes)) {
		if differ(t.Routes[topic], other.Routes[topic]) {
			return "one relay sends " + topic + " to " + t.Routes[topic] + ", and another to " + other.Routes[topic]
		}
	}
	return ""
}

// Witness compares one relay with the others of its store. It is not safe for concurrent use.
type Witness struct {
	Store *roles.Store // with Contracts and a Clock
	Sink  *Sink

	began time.Time // by the store's clock
}

// Look records where the relay publishes, and that it has published topics. It returns a sentence if an older relay has lately
// published elsewhere. A relay that is alone compares nothing, and does not call the program's route.
func (w *Witness) Look(ctx context.Context, alone bool, topics []string) (split string, err error) {
	own := target{Broker: w.Sink.Broker(ctx)}
	if own.Renewed, err = w.Store.Clock.Now(ctx); err != nil {
		return "", err
	}
	if w.began.IsZero() {
		w.began = own.Renewed
	}
	own.Began = w.began
	_, _, err = relaysRecord.Change(ctx, w.Store, func(all *relays) error {
		if !alone {
			all.addTopics(topics, own.Renewed)
			own.Routes = w.routes(append(slices.Collect(maps.Keys(all.Topics)), probeTopic))
		}
		split = ""
		var others []target
		recorded, differs := false, false
		for _, one := range all.Targets {
			said, fresh := own.against(one), own.Renewed.Sub(one.Renewed) < keepTarget
			if said == "" && one.Broker == own.Broker {
				recorded = maps.Equal(one.Routes, own.Routes)
			} else if fresh {
				others = append(others, one)
			}
			if differs = differs || said != ""; said != "" && fresh && !alone && one.Renewed.After(w.began) && !one.Began.After(w.began) {
				split = said
			}
		}
		if differs || !recorded {
			all.Targets = slices.Concat(others, []target{own})
		}
		return nil
	})
	return split, servicestate.UnlessUnprepared(err)
}

func (r *relays) addTopics(topics []string, now time.Time) {
	maps.DeleteFunc(r.Topics, func(_ string, at time.Time) bool { return now.Sub(at) > keepTopic })
	for _, topic := range topics {
		if r.Topics == nil {
			r.Topics = make(map[string]time.Time)
		}
		if _, has := r.Topics[topic]; !has && len(r.Topics) < mostTopics {
			r.Topics[topic] = now
		}
	}
}

// routes leaves out a topic whose route panics at a probe, or varies by itself.
func (w *Witness) routes(topics []string) map[string]string {
	if w.Sink.Route == nil {
		return nil
	}
	route := func(topic string) string {
		defer func() { _ = recover() }()
		return w.Sink.Route(store.Outgoing{Message: store.Message{ID: "probe", Topic: topic, Headers: map[string]string{}, Payload: []byte("{}")}})
	}
	found := make(map[string]string)
	for _, topic := range topics {
		if first := route(topic); first != "" && first == route(topic) {
			found[topic] = first
		}
	}
	return found
}

// AgainstLast returns a sentence if the relay that has recorded its target last publishes to another broker, and otherwise "".
func (w *Witness) AgainstLast(ctx context.Context) (string, error) {
	all, _, err := relaysRecord.Read(ctx, w.Store)
	if len(all.Targets) == 0 {
		return "", servicestate.UnlessUnprepared(err)
	}
	return target{Broker: w.Sink.Broker(ctx)}.against(all.Targets[len(all.Targets)-1]), nil
}
