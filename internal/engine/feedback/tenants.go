package feedback

import (
	"sync"
	"sync/atomic"
	"time"
)

// One tenant's messages may all fail while the others work, as after its API key was revoked. So each tenant has a brake of its own.
// Only the engine knows a message's tenant, so it obeys that brake itself: it puts the message aside, and takes the next.

// tenants holds the brakes of those tenants whose last message has failed.
type tenants struct {
	count atomic.Int32 // len(brakes)

	mu     sync.Mutex // guards brakes
	brakes map[string]*tenantBrake
}

type tenantBrake struct {
	Brake
	// lastBack is when all messages that were put aside could have come again. Brake.mu guards it.
	lastBack time.Time
}

const (
	// tenantShare is how many of a tenant's failures in a row count for the brake of all. So that takes two tenants.
	tenantShare = brakeAt / 2
	// mostTenants bounds the memory. Further tenants count only for the brake of all.
	mostTenants = 10_000
	// backEvery spreads out the messages of a tenant that were put aside, so that a large backlog does not keep the store busy.
	backEvery = 10 * time.Millisecond
)

// What is logged when a tenant's brake changes.
const (
	TenantBrakeOn  = "all messages of one tenant fail: few of them are tried until one succeeds, and other tenants go on"
	TenantBrakeOff = "a message of a braked tenant has succeeded: all of them are tried again"
)

// find returns a tenant's brake or nil. After a failure it makes one, and after a success it forgets it.
func (t *tenants) find(tenant string, outcome Outcome) *tenantBrake {
	if tenant == "" || outcome != Failed && t.count.Load() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.brakes[tenant]
	switch {
	case outcome == Worked:
		delete(t.brakes, tenant)
	case outcome == Failed && own == nil && len(t.brakes) < mostTenants:
		if own = new(tenantBrake); t.brakes == nil {
			t.brakes = make(map[string]*tenantBrake)
		}
		t.brakes[tenant] = own
	}
	t.count.Store(int32(min(len(t.brakes), mostTenants)))
	return own
}

// NoteTenant is [Brake.Note] for the brake of a message's tenant, which may be empty. forAll is the outcome to give to Note.
func (b *Brake) NoteTenant(tenant string, id [16]byte, outcome Outcome) (line string, forAll Outcome) {
	own := b.tenants.find(tenant, outcome)
	if own == nil {
		return "", outcome
	}
	line = map[string]string{BrakeOn: TenantBrakeOn, BrakeOff: TenantBrakeOff}[own.Note(id, outcome)]
	if outcome == Failed && own.failing.Load() > tenantShare {
		return line, Neutral
	}
	return line, outcome
}

// IsFailing reports whether the last message of a tenant has failed.
func (b *Brake) IsFailing(tenant string) bool { return b.tenants.find(tenant, Neutral) != nil }

// OfTenant returns the brake of a tenant if it is on, and otherwise nil.
func (b *Brake) OfTenant(tenant string) *Brake {
	if own := b.tenants.find(tenant, Neutral); own != nil && own.On() {
		return &own.Brake
	}
	return nil
}

// Spread returns for how long a message of a braked tenant is deferred: at least for pause, and longer the more are put aside.
func (b *Brake) Spread(tenant string, pause time.Duration) time.Duration {
	own := b.tenants.find(tenant, Neutral)
	if own == nil {
		return pause
	}
	own.mu.Lock()
	defer own.mu.Unlock()
	queued := max(time.Until(own.lastBack), 0) + backEvery
	own.lastBack = time.Now().Add(queued)
	return max(pause, queued)
}
