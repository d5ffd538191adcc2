package main

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
)

// fixedSeeds is how many programs the test runs.
const fixedSeeds = 40

func TestDifferential_NoOptionChangesTheBooksOnMongoDB(t *testing.T) {
	var out strings.Builder
	wrong, err := run(t.Context(), extent.Seed(t), extent.Of(8, fixedSeeds), &out)
	require.NoError(t, err)
	require.Zero(t, wrong, out.String())
}

func TestDraw_UsesEveryStepAndOption(t *testing.T) {
	var used []string
	for seed := range uint64(fixedSeeds) {
		p := draw(1 + seed)
		used = append(used, p.options...)
		for _, one := range p.lines {
			used = append(used, one.step)
		}
	}
	require.Subset(t, used, slices.Concat(slices.Collect(maps.Keys(steps)), slices.Collect(maps.Keys(wirings))))
}
