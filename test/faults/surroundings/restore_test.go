package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSurroundings_ARestoreChargesNothingTwice(t *testing.T) {
	var out bytes.Buffer
	err := run(t.Context(), []string{"-only", "restore,restore-late,restore-whole"}, &out)
	t.Log(&out)
	require.NoError(t, err)
}
