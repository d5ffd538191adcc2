package console

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestShort_ShowsBothEndsOfAnID(t *testing.T) {
	t.Parallel()
	require.Equal(t, "cf1e5ad4…cc42", short([16]byte{0xcf, 0x1e, 0x5a, 0xd4, 14: 0xcc, 0x42}))
}
