package monitoring

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/table"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

// Board is a dashboard.
type Board struct {
	// Panels are its panels and the titles of its rows, in order.
	Panels []dashboard.PanelOrRowPanel `json:"panels"`
}

// Read reads a dashboard. It fails over whatever Grafana does not know.
func Read(path string) (board Board, err error) {
	known := cog.NewRuntime()
	known.RegisterPanelcfgVariant(stat.VariantConfig())
	known.RegisterPanelcfgVariant(table.VariantConfig())
	known.RegisterPanelcfgVariant(timeseries.VariantConfig())
	known.RegisterDataqueryVariant(prometheus.VariantConfig())
	written, err := os.ReadFile(path)
	if err != nil {
		return board, fmt.Errorf("read dashboard: %w", err)
	}
	// The strict way finds faults and forgets panels; when all is well its error is an empty list.
	//lint:ignore SA1019 every Grafana takes this kind of dashboard, and only new ones its successor
	err = new(dashboard.Dashboard).UnmarshalJSONStrict(written) //nolint:staticcheck // see above
	if faults, listed := errors.AsType[cog.BuildErrors](err); !listed || len(faults) > 0 {
		return board, fmt.Errorf("check dashboard: %w", err)
	}
	if err := json.Unmarshal(written, &board); err != nil {
		return board, fmt.Errorf("read dashboard: %w", err)
	}
	return board, nil
}

// Queries returns what a panel asks Prometheus, for all jobs and consumers and with rates over window.
func Queries(panel dashboard.Panel, window string) []prometheus.Dataquery {
	var all []prometheus.Dataquery
	for _, target := range panel.Targets {
		one := *target.(*prometheus.Dataquery)
		one.Expr = strings.NewReplacer("$__rate_interval", window, "$job", ".*", "$consumer", ".*").Replace(one.Expr)
		all = append(all, one)
	}
	return all
}
