package monitoring

import (
	"context"
	"fmt"
	"html"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
	api "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
)

// palette is Grafana's classic one.
var palette = []string{"#73bf69", "#f2cc0c", "#8ab8ff", "#ff780a", "#f2495c", "#5794f2", "#b877d9", "#705da0", "#37872d", "#fade2a"}

// line is a series as it is drawn: a value for each point in time, NaN where there is none.
type line struct {
	name          string
	values, under []float64 // under is what it stands on
}

// points is how many a line has.
const points = 240

// chart draws lines over time.
func (p Page) chart(ctx context.Context, panel dashboard.Panel) (string, error) {
	custom, _ := panel.FieldConfig.Defaults.Custom.(*timeseries.FieldConfig)
	lines, err := p.lines(ctx, panel)
	if err != nil {
		return "", err
	}
	if string(*custom.Stacking.Mode) == "normal" {
		stack(lines)
	}
	g := ground{
		width: float64(panel.GridPos.W*cellWidth - gap), height: float64(panel.GridPos.H*cellHeight-gap) - 48,
		top: highest(lines, *panel.FieldConfig.Defaults.Unit), unit: *panel.FieldConfig.Defaults.Unit,
	}
	var drawn strings.Builder
	fmt.Fprintf(&drawn, `<svg width="%g" height="%g">`, g.width, g.height+4)
	g.grid(&drawn, p.Last)
	if custom.ThresholdsStyle != nil {
		for _, step := range panel.FieldConfig.Defaults.Thresholds.Steps {
			if step.Value != nil && *step.Value <= g.top {
				fmt.Fprintf(&drawn, `<path d="M%g %gH%g" stroke="%s" stroke-dasharray="6 4"/>`, g.x(0), g.y(*step.Value), g.x(1), colours[step.Color])
			}
		}
	}
	legend := `<div class="legend">`
	for i, one := range lines {
		colour := palette[i%len(palette)]
		g.draw(&drawn, one, colour, *custom.FillOpacity/100)
		legend += fmt.Sprintf(`<span><i style="background:%s"></i>%s</span>`, colour, html.EscapeString(one.name))
	}
	return drawn.String() + "</svg>" + legend + "</div>", nil
}

var label = regexp.MustCompile(`{{(\w+)}}`)

func (p Page) lines(ctx context.Context, panel dashboard.Panel) (lines []line, err error) {
	end, step := time.Now(), p.Last/points
	begin := end.Add(-p.Last)
	for _, query := range Queries(panel, p.Window) {
		found, _, _, err := p.Source.QueryRange(ctx, query.Expr, api.Range{Start: begin, End: end, Step: step})
		if err != nil {
			return nil, err
		}
		for _, series := range found.(model.Matrix) {
			one := line{values: make([]float64, points+1), under: make([]float64, points+1)}
			one.name = label.ReplaceAllStringFunc(*query.LegendFormat, func(named string) string {
				return string(series.Metric[model.LabelName(strings.Trim(named, "{}"))])
			})
			for i := range one.values {
				one.values[i] = math.NaN()
			}
			for _, pair := range series.Values {
				one.values[min(points, int(math.Round(float64(pair.Timestamp.Time().Sub(begin))/float64(step))))] = float64(pair.Value)
			}
			lines = append(lines, one)
		}
	}
	return lines, nil
}

// stack puts each line on the ones before.
func stack(lines []line) {
	under := make([]float64, points+1)
	for _, one := range lines {
		copy(one.under, under)
		for i, value := range one.values {
			if !math.IsNaN(value) {
				under[i] += value
				one.values[i] = under[i]
			}
		}
	}
}

// highest is the end of the scale: 1, 2 or 5 times a power of ten, of the unit that is written.
func highest(lines []line, unit string) float64 {
	most, one := 0.0, 1.0
	for _, line := range lines {
		for _, value := range line.values {
			if value > most { // not NaN
				most = value
			}
		}
	}
	if most == 0 {
		return 1
	}
	switch unit {
	case "bytes":
		for most >= 1024*one {
			one *= 1024
		}
	case "s": // up to hours
		for most >= 60*one && one < 3600 {
			one *= 60
		}
	}
	one *= math.Pow(10, math.Floor(math.Log10(most/one)))
	for _, times := range []float64{1, 2, 5} {
		if most <= times*one {
			return times * one
		}
	}
	return 10 * one
}
