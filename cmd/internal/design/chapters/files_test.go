package chapters_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func TestFiles_AreThoseThatAreWritten(t *testing.T) {
	t.Parallel()
	plan := design.New(designtest.Shop())
	made, err := files.Make(plan, t.TempDir())
	require.NoError(t, err)
	blocks := section(t, chapters.Write(plan, time.Unix(0, 0)), "files").Blocks
	shown := make(map[string]string) // code by anchor
	at := ""
	for _, block := range blocks {
		switch block := block.(type) {
		case document.Heading:
			at = block.ID
			shown[at] = ""
		case document.Code:
			shown[at] = block.Text
		}
	}
	require.Len(t, shown, len(made))
	for anchor, name := range map[string]string{
		"file-protect": "protect.go", "file-fingerprints": "fingerprints.go", "file-handlers": "handlers_test.go", "file-duplicates": "duplicates_test.go",
		"file-schema": "schema.sql", "file-unique": "unique.sql", "file-alerts": "alerts.yaml", "file-sweep": "sweep.yaml",
	} {
		require.Contains(t, shown, anchor)
		for _, one := range made {
			if one.Name != name || name == "unique.sql" {
				continue
			}
			require.NotEmpty(t, shown[anchor], name)
			for _, part := range strings.Split(shown[anchor], "\n\n") {
				require.Contains(t, one.Content, part, name)
			}
			if !one.Long {
				require.True(t, strings.HasSuffix(one.Content, shown[anchor]+"\n"), name)
			}
		}
	}
	require.Contains(t, shown["file-schema"], "PRIMARY KEY")
	require.Contains(t, shown["file-schema"], "CHECK")
	require.Contains(t, shown["file-duplicates"], "range crowd", "many at once")
}
