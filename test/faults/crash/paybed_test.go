//go:build failpoint

package crash_test

import (
	"cmp"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// till is a site and the providers that its workers pay at. Clocks of both are moved, so
// that nobody waits for a lease or a window.
type till struct {
	t      *testing.T
	ledger ledger
	fakes  map[string]*fakeprovider.Server
	lease  time.Duration // of its workers; zero for the default
	saga   bool          // its workers pay in a saga
	detour string        // where its workers connect instead, if anywhere
	pool   int32         // see site.Connections
}

func openTill(t *testing.T) *till {
	t.Helper()
	return openTillOn(t, onPostgres(t))
}

func openTillOn(t *testing.T, on ledger) *till {
	t.Helper()
	b := &till{t: t, ledger: on, fakes: make(map[string]*fakeprovider.Server)}
	for _, profile := range provider.Profiles() {
		fake, err := fakeprovider.Start(profile, fakeprovider.Config{})
		require.NoError(t, err)
		t.Cleanup(fake.Close)
		b.fakes[profile.Name] = fake
	}
	return b
}

// advance moves all clocks.
func (b *till) advance(by time.Duration) {
	b.t.Helper()
	b.ledger.advance(b.t, by)
	for _, fake := range b.fakes {
		fake.Advance(by)
	}
}

// payment is what a worker is told.
func (b *till) payment(profile provider.Profile, path string, orders ...string) payment {
	at := b.ledger.site()
	at.DSN, at.Connections = cmp.Or(b.detour, at.DSN), b.pool
	return payment{at, b.fakes[profile.Name].URL, profile.Name, path, orders, b.lease, b.saga}
}

// worker is a process that pays the orders, and dies at its failpoint if it has one.
func (b *till) worker(profile provider.Profile, path, failpoint string, orders ...string) *exec.Cmd {
	return child.Self(b.t.Context(), child.JSON(payVariable, b.payment(profile, path, orders...)), "ONCEBOX_FAILPOINT="+failpoint)
}

// run lets a worker pay, and reports whether it was killed at its failpoint.
func (b *till) run(profile provider.Profile, path, failpoint string, orders ...string) (killed bool) {
	b.t.Helper()
	return b.killed(b.worker(profile, path, failpoint, orders...).Run())
}

// killed reports whether a worker that has ended so was killed at its failpoint.
func (b *till) killed(err error) bool {
	b.t.Helper()
	require.True(b.t, err == nil || child.Killed(err), "the worker ended by %v", err)
	return err != nil
}

// books are what became of an order.
type books struct {
	charged, paid int
	class         string // of its record, if it has failed
}

// reason is the last error of an order's record.
func (b *till) reason(order string) (text string) {
	_, text = b.ledger.record(b.t, order)
	return text
}

func (b *till) books(profile provider.Profile, order string) (found books) {
	b.t.Helper()
	found.charged = b.fakes[profile.Name].Charges()[order]
	if on, is := b.ledger.(interface{ completed(*testing.T, string) int }); is { // it has no effects to count
		found.paid = on.completed(b.t, order)
	} else {
		found.paid = tally(b.ledger.written(b.t))[order]
	}
	found.class, _ = b.ledger.record(b.t, order)
	return found
}
