package shards

import (
	"context"
	"log/slog"
	"sync"

	"github.com/oncebox/oncebox/internal/namespace"
)

// namespaces finds consumers and sagas that derive the same IDs and keys in two databases. That happens if they were
// registered without a namespace, or if one database is a copy of the other.
type namespaces struct {
	logger *slog.Logger

	mu    sync.Mutex // guards the rest
	first map[deriver]string
	told  map[deriver]bool
}

// deriver is all that a derived ID is made of, besides the intent.
type deriver struct{ consumer, namespace string }

// namespacesKey is how [Database.Pool] finds them in its context.
type namespacesKey struct{}

func newNamespaces(logger *slog.Logger) *namespaces {
	return &namespaces{logger: logger, first: make(map[deriver]string), told: make(map[deriver]bool)}
}

// note warns, once for each consumer and namespace, if another database has the same.
func (n *namespaces) note(ctx context.Context, database, consumer, has string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	one := deriver{consumer, has}
	switch other, known := n.first[one]; {
	case !known:
		n.first[one] = database
	case other != database && !n.told[one] && consumer == namespace.Outbox:
		n.told[one] = true
		n.logger.ErrorContext(ctx, "databases share the identity of their outbox, since one is a copy: a broker mistakes their relays for each other",
			"database", database, "other", other, "next", "stop the copy's relays, and run oncebox outbox reset --split on it, with the time of copying in --promoted")
	case other != database && !n.told[one]:
		n.told[one] = true
		n.logger.WarnContext(ctx, "databases share a namespace: if both have the same key, they derive the same message IDs and provider keys",
			"consumer", consumer, "database", database, "other", other,
			"next", "nothing if no key occurs in both; otherwise see Namespaces in docs/scale.md")
	}
}

// forget is for a database that has left the list. It may come back under another name.
func (n *namespaces) forget(database string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for one, first := range n.first {
		if first == database {
			delete(n.first, one)
		}
	}
}
