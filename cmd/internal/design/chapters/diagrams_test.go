package chapters_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// OF-20
func TestWrite_DrawsWhatWasAskedFor(t *testing.T) {
	t.Parallel()
	drawn := func(which design.Diagrams) (count int, without string) {
		plan := design.Plan{Facts: designtest.Shop(), Diagrams: which}
		written := chapters.Write(plan, time.Unix(0, 0))
		for _, section := range written.Sections {
			for _, block := range section.Blocks {
				if _, is := block.(document.Figure); is {
					count++
				}
			}
		}
		_, err := document.Write(written, document.HTML, document.Single)
		require.NoError(t, err)
		return count, said(written)
	}
	some, _ := drawn("")
	require.Equal(t, 2, some, "the way of a request, and the saga")
	auto, _ := drawn(design.SomeDiagrams)
	require.Equal(t, some, auto)
	all, _ := drawn(design.AllDiagrams)
	require.Equal(t, 6, all, "the way of each protected action")
	none, text := drawn(design.NoDiagrams)
	require.Zero(t, none)
	require.Contains(t, text, "The database picks one winner.", "what stood beside a drawing is still there")
	require.Contains(t, text, "charge is an external call")
	require.NotContains(t, text, "The flow for")
}

// OF-20
func TestWrite_SagaOfOneStepIsNotDrawn(t *testing.T) {
	t.Parallel()
	written := shop(func(facts *design.Facts) {
		saga := action(t, facts, "checkout")
		saga.Steps = saga.Steps[:1]
	})
	for _, section := range written.Sections {
		if section.ID != "sagas" {
			continue
		}
		for _, block := range section.Blocks {
			_, drawn := block.(document.Figure)
			require.False(t, drawn)
		}
	}
}
