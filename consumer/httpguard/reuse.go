package httpguard

import (
	"context"
	"log/slog"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// reuseKey is the context key of the event that reports a request's key as reused. Alerts count these events, so one is
// held back until the guard knows that the request does not follow a redirect.
type reuseKey struct{}

// holdReuse returns a context for the leased consumer, and where its event will be held.
func (g *Guard) holdReuse(ctx context.Context) (context.Context, *consumer.Event) {
	if g.config.OnEvent == nil {
		return ctx, nil
	}
	held := new(consumer.Event)
	return context.WithValue(ctx, reuseKey{}, held), held
}

// holdingReuse passes all other events to onEvent.
func holdingReuse(onEvent func(context.Context, consumer.Event)) func(context.Context, consumer.Event) {
	if onEvent == nil {
		return nil
	}
	return func(ctx context.Context, event consumer.Event) {
		if event.Kind == consumer.EventFailed && event.Class == dedup.ClassKeyReused ||
			event.Kind == consumer.EventObserved && event.Verdict == dedup.KeyReused {
			if held, ok := ctx.Value(reuseKey{}).(*consumer.Event); ok {
				*held = event
				return
			}
		}
		onEvent(ctx, event)
	}
}

// tellReuse calls OnEvent with the held event. A panic in the hook must not affect the response.
func (g *Guard) tellReuse(ctx context.Context, held *consumer.Event) {
	if held == nil {
		return
	}
	defer func() {
		if recover() != nil {
			g.tally.Log(ctx, g.config.Logger, slog.LevelError, "OnEvent", "OnEvent panicked", "guard", g.config.Name)
		}
	}()
	g.config.OnEvent(ctx, *held)
}
