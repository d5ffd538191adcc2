package monitoring

import (
	"context"
	"fmt"
	"html"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
)

// colours are those of Grafana's dark theme.
var colours = map[string]string{"green": "#3f8f3a", "orange": "#d9730d", "red": "#c4162a"}

// stat is a number on a ground that says whether it is normal.
func (p Page) stat(ctx context.Context, panel dashboard.Panel) (drawn, colour string, err error) {
	found, err := p.now(ctx, panel)
	if err != nil {
		return "", "", err
	}
	set := panel.FieldConfig.Defaults
	if len(found) == 0 {
		text := "No data"
		if set.NoValue != nil {
			text = *set.NoValue
		}
		return fmt.Sprintf(`<div class="value">%s</div>`, text), plain, nil
	}
	value := float64(found[0].Value)
	for _, step := range set.Thresholds.Steps {
		if step.Value == nil || value >= *step.Value {
			colour = colours[step.Color]
		}
	}
	text := Written(value, *set.Unit)
	for _, one := range set.Mappings {
		if shown, known := one.ValueMap.Options[fmt.Sprint(value)]; known {
			text = *shown.Text
		}
	}
	return fmt.Sprintf(`<div class="value">%s</div>`, html.EscapeString(text)), colour, nil
}
