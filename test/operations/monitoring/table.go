package monitoring

import (
	"cmp"
	"context"
	"fmt"
	"html"
	"slices"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/prometheus/common/model"
)

// table lists alerts, pages first.
func (p Page) table(ctx context.Context, panel dashboard.Panel) (string, error) {
	found, err := p.now(ctx, panel)
	if err != nil {
		return "", err
	}
	if len(found) == 0 {
		return fmt.Sprintf(`<div class="value">%s</div>`, *panel.FieldConfig.Defaults.NoValue), nil
	}
	columns := []model.LabelName{"severity", "alertname", "consumer", "saga", "part", "job"}
	slices.SortFunc(found, func(a, b *model.Sample) int {
		for _, column := range columns {
			if order := cmp.Compare(a.Metric[column], b.Metric[column]); order != 0 {
				return order
			}
		}
		return 0
	})
	var drawn strings.Builder
	drawn.WriteString(`<table><tr><th>Severity<th>Alert<th>Consumer<th>Saga<th>Part<th>Job</tr>`)
	for _, one := range found {
		drawn.WriteString("<tr>")
		for _, column := range columns {
			ground := ""
			if column == "severity" {
				ground = colours[map[model.LabelValue]string{"page": "red", "warn": "orange"}[one.Metric[column]]]
			}
			fmt.Fprintf(&drawn, `<td style="background:%s;color:#fff">%s`, ground, html.EscapeString(string(one.Metric[column])))
		}
		drawn.WriteString("</tr>")
	}
	drawn.WriteString("</table>")
	return drawn.String(), nil
}
