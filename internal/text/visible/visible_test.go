package visible_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/text/visible"
)

func TestText_ShowsWhatWouldBeObeyedAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	require.Equal(t, `a\u202e\u009b\u001b[2J\u007f\u2066\u2028\U000e0041\xff\xc3é`, visible.Text("a\u202e\u009b\x1b[2J\x7f\u2066\u2028\U000e0041\xff\xc3é"))
	const ordinary = "علی\u200cرضا\u00a0👩\u200d💻\ufffd\t\\\r\n"
	require.Equal(t, ordinary, visible.Text(ordinary))
}
