package shards_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/shards"
)

func TestEnvironment_ListsDatabasesOrNamesAFileThatDoes(t *testing.T) {
	const list = "eu1=postgres://ann:secret@eu/shop?sslmode=disable\n\tus1=postgresql://us/shop"
	want := []shards.Database{
		{Name: "eu1", Address: "postgres://ann:secret@eu/shop?sslmode=disable"}, {Name: "us1", Address: "postgresql://us/shop"},
	}
	read := shards.Environment("SHOP_DATABASES")
	t.Setenv("SHOP_DATABASES", list)
	got, err := read(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, got)

	file := filepath.Join(t.TempDir(), "databases")
	require.NoError(t, os.WriteFile(file, []byte("# eu2=postgres://not-yet\n"+list+"\n"), 0o600))
	t.Setenv("SHOP_DATABASES", file)
	got, err = read(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestEnvironment_SaysWhatIsWrongAndShowsNoAddress(t *testing.T) {
	for list, says := range map[string]string{
		"":                                       "SHOP_DATABASES is not set",
		"/no/such/file":                          "no such file",
		"postgres://ann:secret@eu/shop":          "entry 1 is not name=address",
		"eu1=postgres://eu/shop eu2=host=secret": "entry 2 is not name=address",
		"eu.1=postgres://secret/shop":            "entry 1 is not name=address",
		"a=postgres://secret/1 a=postgres://secret/2": "database a is there twice",
	} {
		t.Setenv("SHOP_DATABASES", list)
		_, err := shards.Environment("SHOP_DATABASES")(t.Context())
		require.ErrorContains(t, err, says)
		require.ErrorContains(t, err, "SHOP_DATABASES")
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestDatabase_IsPrintedAsItsName(t *testing.T) {
	t.Parallel()
	one := shards.Database{Name: "eu1", Address: "postgres://ann:secret@eu/shop"}
	var text strings.Builder
	slog.New(slog.NewTextHandler(&text, nil)).Info("it", "database", one, "all", []shards.Database{one})
	written, err := json.Marshal([]shards.Database{one})
	require.NoError(t, err)
	for _, printed := range []string{
		text.String(), string(written), fmt.Sprint(one), fmt.Sprintf("%+v %#v %q %s", one, &one, []any{one}, struct{ One shards.Database }{one}),
	} {
		require.Contains(t, printed, "eu1")
		require.NotContains(t, printed, "secret")
	}
}

func TestDatabase_PoolHasItsShareAndAFaultShowsNoAddress(t *testing.T) {
	t.Parallel()
	one := shards.Database{Name: "eu1", Address: pgtest.Empty(t), Connections: 3}
	pool, err := one.Pool(t.Context())
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.Ping(t.Context()))
	require.EqualValues(t, 3, pool.Config().MaxConns)
	one.Address = "postgres://ann:secret@eu:no-port/shop"
	_, err = one.Pool(t.Context())
	require.ErrorContains(t, err, "database eu1: its address can't be read")
	require.NotContains(t, err.Error(), "secret")
}
