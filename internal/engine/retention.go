package engine

import (
	"cmp"
	"time"

	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/store"
)

// A claim is deleted only under a known horizon: one that the program has stated, or that the subscriber reports. A store never lowers
// the retention that a consumer has registered. So [horizon.Indefinite] stands only in the consumer's reports, for which the sweeper
// spares its claims, and a later deployment with a Horizon ends that.

// adoptHorizon raises the retention to what the topic of an input needs.
func (c *Core) adoptHorizon(in Input) {
	isFromBroker := in.Message != nil && (in.Message.Arrival == nil || in.Message.Arrival.Due == nil)
	if c.config.Horizon > 0 || c.config.OnlyCalls || !isFromBroker {
		return
	}
	needed := c.statedRetention()
	if in.Horizon > 0 && in.Horizon != horizon.Forever {
		needed = max(c.config.Retention, horizon.Outlast(in.Horizon))
	}
	if limited := c.roles.Limited; c.config.TimedKeys && limited != nil && limited.MaxTimedRetention() > 0 {
		needed = min(needed, limited.MaxTimedRetention()) // the broker's timestamps show which messages are older
	}
	raise(&c.adopted, int64(needed))
}

// statedRetention is the retention for messages whose subscriber reports no horizon.
func (c *Core) statedRetention() time.Duration {
	if c.config.Unbounded {
		return horizon.Indefinite
	}
	return c.config.Retention
}

// retention returns how long the consumer's claims are kept now.
func (c *Core) retention() time.Duration {
	return cmp.Or(time.Duration(c.adopted.Load()), c.statedRetention())
}

// claimant returns the consumer with the retention that its claims and reports register.
func (c *Core) claimant() store.Consumer {
	claimant := c.identity
	if retention := c.retention(); retention < horizon.Indefinite || c.selfExpiring {
		claimant.Retention = retention
	}
	return claimant
}

// keepsRecords reports whether records count beyond the expiry that was stored with them.
func (c *Core) keepsRecords() bool { return c.retention() >= horizon.Indefinite }
