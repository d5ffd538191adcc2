package main

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/test/env/maven"
)

// emptyCache gives the test a cache that another user's server can enter.
func emptyCache(t *testing.T) string {
	t.Helper()
	cache, err := os.MkdirTemp("", "")
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(cache) })
	require.NoError(t, os.Chmod(cache, 0o755))
	t.Setenv("HOME", cache)
	t.Setenv("XDG_CACHE_HOME", cache)
	return cache
}

func TestDownload_ServesAllTestsThoughTheUsualPortIsTaken(t *testing.T) {
	if taken, err := net.Listen("tcp", "127.0.0.1:5432"); err == nil { // otherwise it is taken already
		defer taken.Close()
	}
	emptyCache(t)
	found, err := download.Find(t.Context())
	require.NoError(t, err)

	t.Setenv(maven.RepositoryVariable, "http://127.0.0.1:1")
	again, err := download.Find(t.Context())
	require.NoError(t, err, "it is fetched once")
	require.Equal(t, found.Binaries, again.Binaries)

	t.Setenv(embedpg.BinVariable, found.Binaries)
	primary, err := embedpg.Start(t.Context(), embedpg.Config{Own: true})
	require.NoError(t, err)
	defer primary.Stop()
	require.NoError(t, primary.Halt(t.Context()))
	require.NoError(t, primary.Resume(t.Context()))
	replica, err := primary.Replica(t.Context(), embedpg.Config{})
	require.NoError(t, err)
	defer replica.Stop()
	require.NoError(t, primary.CatchUp(t.Context(), replica))
	conn, err := pgx.Connect(t.Context(), replica.DSN)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	require.Equal(t, strings.TrimSuffix(postgresVersion, ".0"), conn.PgConn().ParameterStatus("server_version"))
}

func TestDownload_ThatFailsLeavesNothingAndNamesAnotherWay(t *testing.T) {
	cache := emptyCache(t)
	t.Setenv(maven.RepositoryVariable, "http://127.0.0.1:1")
	_, err := download.Find(t.Context())
	require.ErrorContains(t, err, maven.RepositoryVariable)
	left, err := filepath.Glob(filepath.Join(cache, "*", "postgres*"))
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestEnv_TestsWithAPostgresOfTheirOwnGetTheSameBinaries(t *testing.T) {
	t.Parallel()
	status, out, errOut, _ := env(t, nil, "-postgres", "--", "sh", "-c", `printf %s "$POSTGRES_BIN"`)
	require.Zero(t, status, errOut)
	require.Contains(t, errOut, "env: Postgres from "+out+",")
	require.NoError(t, exec.CommandContext(t.Context(), filepath.Join(out, "initdb"), "--version").Run())
}

func TestEnv_NamesAllThatIsMissingAtOnceAndInstallsNothing(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(folder, "apt-get"), []byte("#!/bin/sh\necho called >\"$0.log\"\n"), 0o755))
	status, _, errOut, _ := env(t, []string{"PATH=" + folder, "PROMETHEUS_BIN="}, "-redis", "-prometheus", "-chromium", "--", "/bin/true")
	require.Equal(t, 1, status)
	for _, pack := range []string{"redis-server", "prometheus", "chromium"} {
		require.Contains(t, errOut, "apt-get install "+pack)
	}
	require.NoFileExists(t, filepath.Join(folder, "apt-get.log"))
}
