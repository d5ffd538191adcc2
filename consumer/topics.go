package consumer

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/oncebox/oncebox/internal/contract"
)

// observedTopics are those of an observer's messages. Its places don't know them, since nothing checks an observer's handlers.
type observedTopics struct {
	mu     sync.Mutex
	topics map[string]bool
}

func (o *observedTopics) add(topic string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.topics == nil {
		o.topics = make(map[string]bool)
	}
	if !o.topics[topic] && len(o.topics) >= contract.MostTopics {
		topic = contract.AnyTopic
	}
	o.topics[topic] = true
}

// topics returns those of all messages so far, one on each line.
func (c *core) topics() string {
	all := strings.FieldsFunc(c.places.Topics(), func(r rune) bool { return r == '\n' })
	c.observed.mu.Lock()
	defer c.observed.mu.Unlock()
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(all, maps.Keys(c.observed.topics))))), "\n")
}
