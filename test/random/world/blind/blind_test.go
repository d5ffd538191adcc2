package main

import (
	"go/parser"
	"go/token"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCuts_FitTheProduct(t *testing.T) {
	t.Parallel()
	files, err := withCuts("../../../..")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for name, text := range files {
		_, err := parser.ParseFile(token.NewFileSet(), name, text, 0)
		require.NoError(t, err)
	}
}
