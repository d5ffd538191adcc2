package oncebox

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/namespace"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
)

// StableID returns an ID for something that a handler makes, such as an invoice. It is the same on every run for one intent: after a crash,
// in a rebuild, and after a restore. So the receivers of its events recognise them. It looks like a UUID, and is no secret.
//
// name tells the IDs of one intent apart. All steps of a saga's instance count as one intent. The ID also depends on the name of the
// consumer, endpoint, job or saga, on the key, and on the database's namespace.
//
// ctx is that of a handler or a step in a service; in a handler of [HandleAll], pass [ContextOf] a message. Any other gives an error.
func StableID(ctx context.Context, name string) (string, error) {
	inside, inService := ctx.Value(scopeKey{}).(scope)
	intent := store.SagaOf(ctx)
	switch {
	case !inService:
	case !intent.IsZero():
	case inside.message != nil:
		var err error
		if intent, err = inside.by.intentOf(inside.message); err != nil {
			return "", fmt.Errorf("stable ID: %w", err)
		}
	case inside.batch != nil:
		return "", fmt.Errorf("stable ID: %w", errWhoseEvent)
	default:
		intent = engine.CallIn(ctx)
	}
	if !inService || intent.IsZero() {
		return "", errors.New("stable ID: the context is not that of a handler or a step in a service")
	}
	if inside.batch != nil {
		inside.batch.use(inside.index)
	}
	if pool := inside.of.db.pool; pool != nil {
		intent = dedup.NamespacedID(intent, namespace.Of(pool).Name)
	}
	return dedup.NewMessageID(dedup.NamespacedID(intent, dedup.JoinParts("oncebox stable ID", name)), 0), nil
}

// intentOf is the claim of a message in the first consumer of a lineage. That of a command leaves out when its instance began.
func (w *wired) intentOf(msg *message.Message) (dedup.ClaimID, error) {
	name := w.name
	if lineage := w.contract.Lineage.Load(); lineage != nil && lineage.Root != "" {
		name = lineage.Root
	}
	if to, err := address.From(msg.Metadata); err == nil && w.receives {
		to.Began = headers.Timeless(to.Began)
		return dedup.NewClaimID(name, to.Key())
	}
	key, err := w.settings.Key.Key(msg)
	if err != nil {
		return dedup.ClaimID{}, err
	}
	return dedup.NewClaimID(name, key)
}
