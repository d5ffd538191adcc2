package chapters_test

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/defaults"
)

func TestSecurity_AChangedFactChangesItsSentence(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		before, after string
		change        func(*design.Action)
	}{
		"Scope": {"In orders each user has separate keys", "In orders each tenant has separate keys",
			func(a *design.Action) { a.Scope = known(design.Tenant) }},
		"NoScope": {"More than 100 new keys in a minute get 429", "Keys of orders are global",
			func(a *design.Action) { a.Scope = known(design.Everyone) }},
		"UnknownScope": {"In orders each user", "The scope of the keys of orders is not specified",
			func(a *design.Action) { a.Scope = design.Fact[design.Scope]{} }},
		"Retention": {"A key of orders expires after 7 days", "A key of orders expires after 9 days",
			func(a *design.Action) { a.Retention = known(9 * 24 * time.Hour) }},
		"UnknownRetention": {"A key of orders expires after 7 days", "A key of orders that has expired is refused",
			func(a *design.Action) { a.Retention = design.Fact[time.Duration]{} }},
		"Answers": {"They contain: an order number, nothing personal", "Only the status is stored for answers of orders",
			func(a *design.Action) { a.Answers = known("code") }},
		"Sealed": {"Answers of orders are stored in full, in clear text", "Answers of orders are encrypted",
			func(a *design.Action) { a.Sealed = known(true) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, read(t, shop(nil), "security"), one.before)
			changed := read(t, shop(func(f *design.Facts) { one.change(action(t, f, "orders")) }), "security")
			require.NotContains(t, changed, one.before)
			require.Contains(t, changed, one.after)
		})
	}
}

func TestSecurity_OfWhatIsNotProtectedYetItSaysSo(t *testing.T) {
	t.Parallel()
	const yet = "No oncebox consumer was found"
	require.NotContains(t, read(t, shop(nil), "security"), yet)
	bare := shop(func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "POST /gifts")} })
	for _, id := range []string{"security", "tests"} {
		require.Contains(t, read(t, bare, id), yet)
	}
}

func TestDefaults_AreThoseOfThePackagesThatHaveThem(t *testing.T) {
	t.Parallel()
	told, days := said(shop(nil)), func(length time.Duration) time.Duration { return length / (24 * time.Hour) }
	require.Contains(t, told, fmt.Sprintf("More than %d new keys in a minute", engine.DefaultNewKeys))
	require.Contains(t, told, fmt.Sprintf("is refused for another %d days (410)", days(defaults.Tombstones)))
	require.Contains(t, told, fmt.Sprintf("when the timestamp is more than %d minutes off", webhook.Tolerance/time.Minute))
	require.Contains(t, told, fmt.Sprintf("Clean-up runs every %d minutes", defaults.SweepEvery/time.Minute))
	sizing, err := os.ReadFile("../../../../docs/performance.md")
	require.NoError(t, err)
	require.Contains(t, string(sizing), "\n| claim | 100 |\n")
	require.Contains(t, told, fmt.Sprintf("A million keys a day take %d GB a year", 100*365/1000))
}
