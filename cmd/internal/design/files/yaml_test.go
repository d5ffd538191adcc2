package files_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
)

type rule struct {
	Alert, Expr, For    string
	Labels, Annotations map[string]string
}

func rules(t *testing.T, facts design.Facts) (name string, all map[string]rule) {
	t.Helper()
	var file struct {
		Groups []struct {
			Name  string
			Rules []rule
		}
	}
	require.NoError(t, yaml.Unmarshal([]byte(written(t, facts)["alerts.yaml"].Content), &file))
	require.Len(t, file.Groups, 1)
	all = make(map[string]rule)
	for _, one := range file.Groups[0].Rules {
		all[one.Alert] = one
	}
	require.Len(t, all, len(file.Groups[0].Rules), "each has a name of its own")
	return file.Groups[0].Name, all
}

func TestAlerts_HaveTheThresholdsOfTheSystem(t *testing.T) {
	t.Parallel()
	_, all := rules(t, designtest.Shop())
	require.Contains(t, all["ShopSlow"].Expr, `{consumer=~"payments"}[5m]))) > 15`, "half of its 30 s")
	require.Equal(t, "page", all["ShopKeysReused"].Labels["severity"])
	require.Contains(t, all["ShopKeysReused"].Expr, `consumer=~"payments|transfers|orders"`, "these cost money, and compare")
}

func TestAlerts_NamesStayNames(t *testing.T) {
	t.Parallel()
	facts := sixty()
	for _, name := range nasty {
		facts.System = fact(name + "\ngroups: []")
		group, all := rules(t, facts)
		require.True(t, strings.HasSuffix(group, "groups: [] idempotency"), group)
		require.NotEmpty(t, all)
	}
}

func TestSweep_IsTheJobOfTheDocumentation(t *testing.T) {
	t.Parallel()
	documented, err := os.ReadFile("../../../../docs/operations/kubernetes/sweep.yaml")
	require.NoError(t, err)
	_, job, _ := strings.Cut(string(documented), "apiVersion")
	facts := designtest.Shop()
	facts.System = fact("Billing!")
	require.True(t, strings.HasSuffix(written(t, facts)["sweep.yaml"].Content, "\napiVersion"+job))
}
