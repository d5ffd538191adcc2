package roles

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckModules_RefusesOnlyAnotherReleaseBesideARelease(t *testing.T) {
	t.Parallel()
	check := func(ofLibrary, ofStore string, replace *debug.Module) error {
		return checkModules([]*debug.Module{
			{Path: library + "-contrib", Version: "v2.0.0"}, {Path: library, Version: ofLibrary}, {Path: library + "/store/redis", Version: ofStore, Replace: replace},
		})
	}
	require.ErrorContains(t, check("v0.8.0", "v0.7.0", nil), "go get "+library+"/store/redis@v0.8.0")
	require.NoError(t, check("v0.8.0", "v0.8.0", nil))
	require.NoError(t, check("v0.8.0", "v0.7.0", &debug.Module{Path: "../redis"}))
	require.NoError(t, check("v0.7.1-0.20270105134456-4ad3bb74b57f", "v0.7.1-0.20270106000000-000000000000", nil))
}
