package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

func TestEdition_VersionNamesTheStore(t *testing.T) {
	t.Parallel()
	_, out, _ := execute(t, "", "--version")
	require.Regexp(t, `^\S+ for Postgres\n$`, out)
	_, same, _ := execute(t, "", "version")
	require.Equal(t, out, same)
}

func TestEdition_AnotherStoresVariableLeadsToItsCommand(t *testing.T) {
	t.Setenv(cli.DSNVariable, "")
	for variable, folder := range map[string]string{cli.MongoVariable: "mongodb", cli.RedisVariable: "redis", cli.DynamoVariable: "dynamodb"} {
		install := "go install github.com/oncebox/oncebox/cmd/" + folder + "/oncebox@"
		t.Setenv(variable, "")
		_, _, errOut := execute(t, "", "stuck")
		require.NotContains(t, errOut, install)

		t.Setenv(variable, "secret")
		for _, args := range [][]string{{"stuck"}, {"doctor"}, {"migrate", "up"}, {"top", "--once"}} {
			status, _, errOut := execute(t, "", args...)
			require.Equal(t, cli.StatusFailed, status)
			require.Contains(t, errOut, install+"latest\n")
			require.NotContains(t, errOut, "secret")
		}
		installed := rootCommand()
		installed.Version = "v0.0.0-20261228192535-43c6b2e643bf"
		require.Contains(t, cli.OtherEditions(installed), install+"43c6b2e643bf")
	}
}
