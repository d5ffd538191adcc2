package cli_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestJSON_EscapesWhatATerminalWouldObey(t *testing.T) {
	t.Parallel()
	written, err := cli.JSON([]string{"<é\u202e\u009b\x1b\x7f\U000e0041\ufffd"})
	require.NoError(t, err)
	require.Equal(t, `["<é\u202e\u009b\u001b\u007f\udb40\udc41`+"\ufffd"+`"]`, string(written))
}

func TestJSON_LosesNoByteThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	type inner struct{ Topic string }
	value := []any{&struct {
		inner
		Names    []string
		Metadata map[string]string
		None     []int
	}{inner{"a\xff"}, []string{"\xfe", `\ufffd`}, map[string]string{"k": "M\xfcller", "k_base64": "taken", "\xfd": "\xfc"}, []int{}}}
	for range 2 { // the value is left as it was
		written, err := cli.JSON(value)
		require.NoError(t, err)
		require.JSONEq(t, `[{"Topic": "a\\xff", "Topic_base64": "Yf8=", "Names": ["\\xfe", "\\ufffd"], "None": [], "Metadata": {
			"k": "M\\xfcller", "k_base64": "taken", "k_base64_base64": "TfxsbGVy", "\\xfd": "\\xfc", "\\xfd_base64": "/A=="}}]`, string(written))
	}
}
