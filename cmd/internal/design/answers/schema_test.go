package answers_test

import (
	"bytes"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design/answers"
)

// ONCEBOX_UPDATE=1 writes the schema anew.
func TestSchema_IsWhereEditorsLookForIt(t *testing.T) {
	t.Parallel()
	const file = "../../../../docs/oncebox.schema.json"
	if os.Getenv("ONCEBOX_UPDATE") != "" {
		require.NoError(t, os.WriteFile(file, answers.Schema(), 0o644))
	}
	published, err := os.ReadFile(file)
	require.NoError(t, err)
	require.True(t, bytes.Equal(published, answers.Schema()), "if that is meant, run the test with ONCEBOX_UPDATE=1")
}
