package roles

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// WithDeferralCounts returns roles in which a watched store that defers always has a DeferralReader. A service needs that
// before it changes how a consumer reads, since a deferred message is the only copy.
//
// The stand-in for a missing reader writes to the store. It lists only the consumers that have deferred messages now, and of
// those only the number.
func (s *Store) WithDeferralCounts() *Store {
	if s.DeferralReader != nil || s.Deferring == nil || s.Watched == nil {
		return s
	}
	counting := *s
	counting.DeferralReader = deferralCounter{s}
	return &counting
}

// deferralCounter counts by TendDeferred, whose result covers all topics of a consumer.
type deferralCounter struct{ of *Store }

// unreadTopic is the topic that is tended. Tending a real one would send its redriven letters to a retrier that may not run.
const unreadTopic = "oncebox: no topic"

func (c deferralCounter) Deferrals(ctx context.Context) ([]store.Deferrals, error) {
	overview, err := c.of.Watched.Overview(ctx)
	if err != nil {
		return nil, err
	}
	var all []store.Deferrals
	for _, one := range overview.Consumers {
		if one.Shadow {
			continue
		}
		count, err := c.of.Deferring.TendDeferred(ctx, store.Retrier{Consumer: one.Consumer, Topic: unreadTopic}, time.Hour, store.MaxCount)
		if err != nil {
			return nil, err
		}
		if count > 0 {
			all = append(all, store.Deferrals{Consumer: one.Name, Messages: int64(count)})
		}
	}
	return all, nil
}

func (deferralCounter) FindDeferred(context.Context, dedup.ClaimID) ([]store.DeferredState, error) {
	return nil, nil
}
