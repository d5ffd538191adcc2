package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/top"
)

func TestTop_OnceIsOneFrameWithoutEscapeCodes(t *testing.T) {
	b := setup(t)
	b.bury("1")
	out, _ := b.do(0, "top", "--once", "--every", "100ms")
	require.Contains(t, out, "! billing: 1 dead letter: oncebox dead list --consumer billing --schema "+b.db.Schema+"\n")
	require.NotContains(t, out, "\x1b")
	out, _ = b.do(0, "top", "--once", "--every", "100ms", "--json")
	require.Equal(t, 1, strings.Count(out, "\n"))
	var view top.View
	require.NoError(t, json.Unmarshal([]byte(out), &view))
	require.NotNil(t, view.Claims)
	require.EqualValues(t, 1, view.Consumers[0].Letters)
	b.do(cli.StatusWrongUse, "top", "--every", "1ms")
}
