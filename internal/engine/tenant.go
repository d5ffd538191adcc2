package engine

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"math/rand/v2"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// A tenant whose messages all fail must not slow the others down. While its brake is on, a few of its messages are tried, and the
// rest are put aside without a claim or an attempt.

// tenantBrake returns the brake of a message's tenant if it is on. A message that may prove a failover's loss needs its claim,
// and one that its broker is about to delete can't wait.
func (c *Core) tenantBrake(d *delivery) *feedback.Brake {
	if d.id.Tenant == "" || d.origin == nil || d.origin.Brake == nil || d.origin.Last || d.message.Nested || c.identity.Shadow {
		return nil
	}
	if own := d.origin.Brake.OfTenant(d.id.Tenant); own != nil && c.recheckOf(d) == nil {
		return own
	}
	return nil
}

// probe returns what a delivery is to a brake. A message that was deferred untried is still new.
func (d *delivery) probe() feedback.Probe {
	if due := d.due(); d.origin.Again || due != nil && due.Metadata[headers.Cause] != "" && due.Metadata[headers.Cause] != errBraked.Error() {
		return feedback.Retry
	}
	return feedback.New
}

// isBraked reports whether a delivery must wait for its tenant's brake. One that was given a turn keeps it for its later attempts.
func (c *Core) isBraked(d *delivery) bool {
	own := c.tenantBrake(d)
	if own == nil || d.probes {
		return false
	}
	d.probes = own.Ask(d.probe(), c.brakeInterval(d)) == 0
	return !d.probes
}

// longestBraked is the most that a message's own wait adds to its next pause.
const longestBraked = 2 * time.Minute

var errBraked = errors.New("the other messages of its tenant keep failing")

func (c *Core) endBraked(ctx context.Context, d *delivery) (_ Outcome, ended bool) {
	pause := c.brakeInterval(d)
	if d.probe() == feedback.Retry {
		pause *= feedback.RetryEvery
	}
	if due := d.due(); due != nil { // a long fault costs the store less and less
		pause = max(pause, time.Duration(float64(min(time.Since(due.At)/4, longestBraked))*(1-rand.Float64()/2))) //nolint:gosec // it is a jitter
	}
	if d.deferral != nil && (d.isInLane() || d.deferral.retrier.HasRoom(c.tenantOf(d))) { // otherwise its partition waits with it
		pause = d.origin.Brake.Spread(d.id.Tenant, pause)
	}
	d.braked = true
	return c.retryLater(ctx, d, d.event(EventBusy), Waits(errBraked, pause)), true
}

// noteTenant gives an outcome to the brake of the delivery's tenant, and returns what it means for the brake of all.
func (c *Core) noteTenant(ctx context.Context, d *delivery, outcome feedback.Outcome) feedback.Outcome {
	if own := c.tenantBrake(d); own != nil && d.probes && outcome == feedback.Neutral {
		own.Wasted(d.probe())
	}
	line, forAll := d.origin.Brake.NoteTenant(d.id.Tenant, d.claim.ID, outcome)
	if line == feedback.TenantBrakeOn {
		c.config.Logger.WarnContext(ctx, line, append([]any{"consumer", c.config.Name}, c.roles.Next("deferred", "list")...)...)
	} else if line != "" {
		c.config.Logger.InfoContext(ctx, line, "consumer", c.config.Name)
	}
	return forAll
}

// tenantOf returns the name under which operators see a message's tenant.
func (c *Core) tenantOf(d *delivery) string {
	if c.withholdsKeys && d.id.Tenant != "" {
		sum := digest("oncebox tenant 1", d.id.Tenant)
		return hex.EncodeToString(sum[:8])
	}
	return d.id.Tenant
}

// explain notes in a deferred message whose it is and, unless err is nil, why it waits. It reports whether that has changed anything.
// The brake does not hide an earlier cause.
func (c *Core) explain(d *delivery, message *store.Deferred, err error) bool {
	tenant, cause := c.tenantOf(d), ""
	if d.due() != nil {
		cause = message.Metadata[headers.Cause]
	}
	if d.braked {
		cause = cmp.Or(cause, errBraked.Error())
	} else if err != nil && d.letter != nil {
		cause = d.causeOf(err, dedup.ClassOf(err))
	}
	if tenant == message.Metadata[headers.Tenant] && cause == message.Metadata[headers.Cause] {
		return false
	}
	noted := make(map[string]string, len(message.Metadata)+2)
	maps.Copy(noted, message.Metadata)
	noted[headers.Tenant], noted[headers.Cause] = tenant, cause
	maps.DeleteFunc(noted, func(name, text string) bool { return text == "" && (name == headers.Tenant || name == headers.Cause) })
	message.Metadata = noted
	return true
}

// brakeInterval paces a brake.
func (c *Core) brakeInterval(d *delivery) time.Duration {
	if d.deferral != nil {
		return d.deferral.interval()
	}
	return cmp.Or(max(c.config.NackDelay, 0), max(d.origin.NackDelay, 0), defaults.NackDelay)
}
