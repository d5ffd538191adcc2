package consumer

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/oncebox/oncebox/internal/contract"
)

// loops is what a consumer knows of the loops that call Deliver.
type loops struct {
	// doubt counts down the first messages of the process. No client tells which were running when the last one died.
	doubt atomic.Int32
	// acked means that a message has got through.
	acked atomic.Bool
	// warned holds the changes that were logged.
	warned sync.Map

	mu     sync.Mutex
	topics map[string]bool
}

// leastDoubt covers a loop for each of many partitions.
const leastDoubt = 64

// list notes the topic of a message, and returns the name under which it is listed.
func (l *loops) list(topic string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.topics == nil {
		l.topics = make(map[string]bool)
	}
	if !l.topics[topic] && len(l.topics) >= contract.MostTopics {
		topic = contract.AnyTopic
	}
	l.topics[topic] = true
	return topic
}

// topics returns those of all messages so far, one on each line.
func (c *core) topics() string {
	all := strings.FieldsFunc(c.places.Topics(), func(r rune) bool { return r == '\n' })
	c.loops.mu.Lock()
	defer c.loops.mu.Unlock()
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(all, maps.Keys(c.loops.topics))))), "\n")
}
