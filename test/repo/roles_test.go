package repo_test

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// featureSources returns the library's sources outside the stores and package roles, without tests.
func featureSources(t *testing.T) map[string]string {
	t.Helper()
	texts := textsOf(t, ".go")
	maps.DeleteFunc(texts, func(file, _ string) bool {
		dir := path.Dir(file)
		return isTest(file) || !inLibrary(dir) || within(dir, "store") || within(dir, "internal/roles") || within(dir, "internal/testing")
	})
	return texts
}

// lookUp matches an assertion to a role, and any assertion on a value that is named like a store.
var lookUp = regexp.MustCompile(`\.\((?:store|roles|metered)\.\w+\)|\b(?:st|store|Store)\.\([\w.*]+`)

// ofTransaction matches the roles of a transaction, which are known only once that is open.
var ofTransaction = regexp.MustCompile(`store\.(?:Blaming|Finishing|Leftovers|Onward|Tracking|Turns|Watchful)\b`)

// allowedLookUps has the number of look-ups that a file may have.
var allowedLookUps = map[string]int{
	// A released signature needs one value that has several roles.
	"parts.go": 1, "sagas.go": 2, "service.go": 1, "consumer/consumertest/service.go": 1, "consumer/consumertest/stage.go": 1,
	// These get the store with each call, or an Appender that is bound to a transaction.
	"outbox/cancel.go": 1, "lacks.go": 2,
	// These ask which backend it is.
	"database.go": 2, "consumer/consumertest/case.go": 1,
	// A command states its roles as a type, and is refused by their names.
	"cmd/internal/cli/roles.go": 1,
	// The commands are listed before a store is open.
	"cmd/internal/program/program.go": 1,
}

// A look-up of its own does not see the roles that one of our wrappers carries.
func TestRoles_AreLookedUpOnlyByPackageRoles(t *testing.T) {
	t.Parallel()
	require.Regexp(t, lookUp, "reader, ok := from.(store.DeferralReader)")
	require.Regexp(t, lookUp, "waking, ok := r.db.store.(interface{ WakeNow() })")
	for file, text := range featureSources(t) {
		if all := slices.DeleteFunc(lookUp.FindAllString(text, -1), ofTransaction.MatchString); len(all) > allowedLookUps[file] {
			t.Errorf("%s has %q: take a *roles.Store, and use its fields", file, all)
		}
	}
}

func TestRoles_NoStoreIsPassedAsAny(t *testing.T) {
	t.Parallel()
	untyped := regexp.MustCompile(`\b(?:st|store) any\b`)
	for file, text := range featureSources(t) {
		if untyped.MatchString(text) && file != "cmd/internal/cli/status.go" { // released modules call its Withheld
			t.Errorf("%s: take a *roles.Store", file)
		}
	}
}

func TestRoles_OfABrokerAreLookedUpOnce(t *testing.T) {
	t.Parallel()
	lookUp := regexp.MustCompile(`\.\((?:horizon\.\w+|feedback\.Fed|destination\.\w+)\)|\bconnection any\b`)
	texts := featureSources(t)
	const home = "internal/contract/deployment/abilities.go"
	require.Regexp(t, lookUp, texts[home])
	for file, text := range texts {
		if all := lookUp.FindAllString(text, -1); len(all) > 0 && file != home {
			t.Errorf("%s has %q: use the fields of deployment.Abilities", file, all)
		}
	}
}

// Only our own stores know that a rebuild's handler is muted.
func TestRoles_MessagesAreAppendedThroughPackageRebuild(t *testing.T) {
	t.Parallel()
	outsideRebuilds := []string{"consumer/consumertest/harness.go", "consumer/webhook/store.go", "internal/sagas/ending/resolve.go"}
	for file, text := range featureSources(t) {
		if within(file, "internal/rebuild") || slices.Contains(outsideRebuilds, file) {
			continue
		}
		for _, receiver := range found(`(?m)^[^/\n]*?(\w+)\.Append\((?:ctx|\w+\.Context\(\))`, text) {
			require.Contains(t, []string{"rebuild", "outbox"}, receiver, "%s: use rebuild.Append", file)
		}
	}
}
