// Package extent tells a test how much to try: the size of its tables, and the seed of what it draws at random.
package extent

import (
	"os"
	"strconv"
	"testing"
)

// SeedVariable names the environment variable with the seed. Only `make test/all` draws one; storetest reads it too.
const SeedVariable = "ONCEBOX_SEED"

// Of returns short if the tests run with -short, and full otherwise. A short test makes the same checks on fewer cases.
func Of[T any](short, full T) T {
	if testing.Short() {
		return short
	}
	return full
}

// Seed returns the seed that [SeedVariable] names, or 1. A test that fails prints it, and one that can't read it fails.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := uint64(1)
	if given := os.Getenv(SeedVariable); given != "" {
		var err error
		if seed, err = strconv.ParseUint(given, 10, 64); err != nil {
			t.Fatalf("%s: %v", SeedVariable, err)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("repeat with %s=%d", SeedVariable, seed)
		}
	})
	return seed
}
