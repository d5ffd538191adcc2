package document_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

func TestTextf_OnlyFormatsHaveMarks(t *testing.T) {
	t.Parallel()
	name := "a`b**c**[d](e)\n%d"
	require.Equal(t, Text{{Text: "of " + name + " 50 % is "}, {Text: name, Style: Mono}, {Text: ": "}, {Text: "see " + name, To: "#keys"}},
		Textf("of %s 50 % is `%s`: [see %s](#keys)", name, name, name))
	require.Equal(t, Text{{Text: "7 days", Style: Bold}, {Style: Break}, {Text: "for "}, {Text: "x", Style: Mono, Tone: Bad}, {Text: "."}},
		Textf("**%d days**\nfor %s.", 7, Textf("`x`").Toned(Bad)))
}
