package monitoring_test

import (
	"testing"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/operations/monitoring"
)

func TestDashboard_GrafanaKnowsAllOfItAndEachPanelSaysWhatIsNormal(t *testing.T) {
	t.Parallel()
	for _, one := range panels(t) {
		require.NotEmpty(t, one.Targets, *one.Title)
		require.NotNil(t, one.Description, *one.Title)
	}
}

// panels are those that show something.
func panels(t *testing.T) (all []dashboard.Panel) {
	t.Helper()
	board, err := monitoring.Read(folder + "dashboard.json")
	require.NoError(t, err)
	for _, one := range board.Panels {
		if one.Panel != nil {
			all = append(all, *one.Panel)
		}
	}
	require.NotEmpty(t, all)
	return all
}
