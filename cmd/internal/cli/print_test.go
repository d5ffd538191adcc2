package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPrint_ValuesAsPeopleAndProgramsReadThem(t *testing.T) {
	t.Parallel()
	noon := time.Date(2026, 1, 2, 12, 0, 0, 5e8, time.FixedZone("", 3600))
	for _, c := range []struct {
		value        any
		people, json string
	}{
		{Instant(noon), "2026-01-02T11:00:00Z", `"2026-01-02T11:00:00.5Z"`},
		{Instant{}, "-", `null`},
		{Age(192400 * time.Millisecond), "3m12s", `192.4`},
		{Age(50 * time.Hour), "2d2h", `180000`},
		{Age(1500 * time.Microsecond), "2ms", `0.0015`},
		{Age(0), "-", `0`},
		{Size(1000), "1000 B", `1000`},
		{Size(1536), "1.5 KiB", `1536`},
		{Size(3 << 40), "3.0 TiB", `3298534883328`},
	} {
		var people, programs bytes.Buffer
		require.NoError(t, Page{Out: &people}.Print(c.value, c.value))
		require.NoError(t, Page{Out: &programs, JSON: true}.Print(c.value, c.value))
		require.Equal(t, c.people+"\n", people.String())
		require.Equal(t, c.json+"\n", programs.String())
	}
}

func TestPrint_ColumnsAreAsWideAsTheirWidestCell(t *testing.T) {
	t.Parallel()
	require.Equal(t, "A    B\n1    x\nfür  y z\n", Table{{"A", "B"}, {1, "x"}, {"für", "y\nz"}}.String())
	require.Equal(t, "none\n", Table{{"A"}}.String())
}

func TestDesign_NobodyIsAskedWhereNobodyIs(t *testing.T) {
	t.Parallel()
	nowhere, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = nowhere.Close() })
	require.False(t, IsTerminal(nowhere))
	require.False(t, IsTerminal(new(strings.Builder)))
}
