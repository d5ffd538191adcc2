package saga

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFolded_IsTheSameExactlyForNamesThatDifferOnlyInCase(t *testing.T) {
	t.Parallel()
	names := []string{"order_2", "ORDER_2", "order_3", "k", "K", "\u212a", "ß", "ẞ", "ss", ""}
	for _, a := range names {
		for _, b := range names {
			require.Equal(t, strings.EqualFold(a, b), folded(a) == folded(b), "%q and %q", a, b)
		}
	}
}
