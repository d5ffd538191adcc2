package document_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	. "github.com/oncebox/oncebox/cmd/internal/document"
)

func TestDrawings_GivesTheSourcesBack(t *testing.T) {
	t.Parallel()
	page := write(t, shop(), HTML, Single)[0].Content
	require.Equal(t, []string{strings.TrimSpace(drawing{}.Mermaid())}, Drawings(page))
	require.Equal(t, bytes.Count(page, []byte("<!--")), bytes.Count(page, []byte("-->")), "a source ends its comment")
}

func TestMemory_IsWhatWasKept(t *testing.T) {
	t.Parallel()
	for _, format := range []Format{HTML, Markdown} {
		for _, layout := range []Layout{Single, Folder} {
			files := write(t, shop(), format, layout)
			files[0].Content = bytes.ReplaceAll(files[0].Content, []byte("\n"), []byte("\r\n")) // as Git does on Windows
			memory, written, err := Memory(files)
			require.NoError(t, err)
			require.Equal(t, string(shop().Memory), string(memory))
			require.Equal(t, shop().Date, written)
		}
	}
	_, _, err := Memory([]File{{Name: "README.md", Content: []byte("# Ours")}})
	require.ErrorContains(t, err, "metadata comment is missing")
}
