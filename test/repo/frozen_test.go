package repo_test

import (
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// frozen are the internal packages that the other released modules import. `go get` upgrades the library alone, so none of
// them can move, or lose a name that a release uses. Through flow.Note, SQS also uses Again, Key, KilledAt, Last and Outcome of
// engine.Arrival.
//
// Add no package: put what a module needs into one of these.
var frozen = []string{
	"cmd/internal/cli", "cmd/internal/keys", "cmd/internal/program", "cmd/internal/relay", "consumer/internal/flow",
	"consumer/internal/subscription", "internal/bell", "internal/conflict", "internal/deadline", "internal/destination",
	"internal/engine/feedback", "internal/erased", "internal/headers", "internal/horizon", "internal/logs", "internal/namespace",
	"internal/ondemand", "internal/payload", "internal/reach", "internal/rebuild", "internal/repeats", "internal/seal",
	"internal/unavailable", "store/internal/clock", "store/internal/items", "store/internal/rules",
}

// frozenByTests are those that only their tests import. They can change, but `go mod tidy` needs them to exist.
var frozenByTests = []string{
	"internal/metered", "internal/testing/dynamotest", "internal/testing/extent", "internal/testing/moving", "internal/testing/redisd",
}

func TestModules_ImportNoFurtherInternalPackage(t *testing.T) {
	t.Parallel()
	var modules []string
	for file := range textsOf(t, ".mod") {
		if dir := path.Dir(file); dir != "." && inLibrary(dir) {
			modules = append(modules, dir)
		}
	}
	require.Subset(t, modules, []string{"store/mongodb", "consumer/sqs", "cmd/redis"})
	eachFile(t, func(file, dir string) {
		own := slices.IndexFunc(modules, func(folder string) bool { return within(dir, folder) })
		if own < 0 {
			return
		}
		allowed := frozen
		if isTest(file) {
			allowed = slices.Concat(frozen, frozenByTests)
		}
		for _, imported := range importsOf(t, file) {
			ours, ok := strings.CutPrefix(imported, module+"/")
			if ok && slices.Contains(strings.Split(ours, "/"), "internal") && !within(ours, modules[own]) && !slices.Contains(allowed, ours) {
				t.Errorf("%s imports %s, which could then never move", file, ours)
			}
		}
	})
}

func TestModules_FindTheInternalPackagesOfTheirReleases(t *testing.T) {
	t.Parallel()
	for _, dir := range slices.Concat(frozen, frozenByTests) {
		files, err := filepath.Glob(dir + "/*.go")
		require.NoError(t, err)
		require.NotEmpty(t, files, "a released module imports %s", dir)
	}
}
