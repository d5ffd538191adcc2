package metrics

import (
	"strings"
	"sync"
)

// otherName is for all names beyond the limit.
const otherName = "other"

// named holds one value per name, for a limited number of names.
type named[T any] struct {
	limit int
	begin func(name string) T

	mu    sync.RWMutex // guards known
	known map[string]T
}

func newNamed[T any](limit int, begin func(name string) T) *named[T] {
	return &named[T]{limit: limit, begin: begin, known: map[string]T{}}
}

func itself(name string) string { return name }

// of returns the value for name, or the shared value if name is beyond the limit.
func (n *named[T]) of(name string) T {
	n.mu.RLock()
	found, known := n.known[name]
	n.mu.RUnlock()
	if known {
		return found
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.known) >= n.limit {
		name = otherName // does not count towards the limit
	}
	if found, known = n.known[name]; !known {
		found = n.begin(strings.ToValidUTF8(name, "?"))
		n.known[name] = found
	}
	return found
}
