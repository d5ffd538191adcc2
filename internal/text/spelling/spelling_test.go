package spelling_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/text/spelling"
)

func TestDistance_CountsEditsOfRunes(t *testing.T) {
	t.Parallel()
	for pair, edits := range map[[2]string]int{
		{"", ""}: 0, {"", "top"}: 3, {"sweep", "sweep"}: 0, {"kitten", "sitting"}: 3, {"tops", "tpos"}: 2, {"café", "cafe"}: 1,
	} {
		require.Equal(t, edits, spelling.Distance(pair[0], pair[1]), pair)
		require.Equal(t, edits, spelling.Distance(pair[1], pair[0]), pair)
	}
}
