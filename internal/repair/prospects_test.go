package repair_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/store"
)

func TestWords_AreThereForEachProspect(t *testing.T) {
	t.Parallel()
	for _, one := range store.Prospects() {
		words := repair.WordsOf(one)
		require.NotEmpty(t, words.Why, one)
		require.Equal(t, !one.Sent() && one != store.Gone, strings.HasPrefix(words.Short, "will stay"), one)
	}
}
