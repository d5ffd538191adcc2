//go:build !noconsole

package main

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/brokers"
)

func TestConsole_HasSomethingToRepair(t *testing.T) {
	t.Parallel()
	dsn := brokers.Environment().Postgres
	require.NotEmpty(t, dsn, "ONCEBOX_POSTGRES_DSN")
	ctx, stop := context.WithCancel(t.Context())
	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer out.Close()
		ended <- showConsole(ctx, dsn, out)
	}()
	defer func() { stop(); require.NoError(t, <-ended) }()
	lines := bufio.NewScanner(printed)
	for !strings.HasPrefix(lines.Text(), "http://") {
		require.True(t, lines.Scan(), "no link is printed")
	}
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	answer, err := (&http.Client{Jar: jar}).Get(lines.Text())
	require.NoError(t, err)
	defer answer.Body.Close()
	page, err := io.ReadAll(answer.Body)
	require.NoError(t, err)
	require.Contains(t, string(page), "5 things need attention")
	require.Contains(t, string(page), "topic orders · OrderPlaced")
}
