package monitoring

import (
	"context"
	"fmt"
	"html"
	"io"
	"time"

	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	api "github.com/prometheus/client_golang/api/prometheus/v1"
	"github.com/prometheus/common/model"
)

// Page draws a dashboard as a web page, for where there is no Grafana.
type Page struct {
	// Board is the dashboard, and Source answers its queries.
	Board  Board
	Source api.API
	// Last is how far back it looks, until now. Required.
	Last time.Duration
	// Window is what rates are of, as in "1m". Required.
	Window string
}

// Sizes in pixels, of a cell of the dashboard's grid and between panels.
const (
	cellWidth  = 58
	cellHeight = 30
	gap        = 8
)

const style = `<!DOCTYPE html><meta charset="utf-8"><style>
body { margin: 0; background: #111217; color: #ccccdc; font: 12px "DejaVu Sans", sans-serif; }
.panel { position: absolute; box-sizing: border-box; background: #181b1f; border: 1px solid #2b2e34; border-radius: 3px; overflow: hidden; }
.row { position: absolute; font-size: 15px; line-height: 26px; }
h2 { margin: 0; padding: 5px 8px 2px; font-size: 12px; font-weight: 600; white-space: nowrap; }
.value { position: absolute; inset: 26px 0 0; display: flex; align-items: center; justify-content: center; font-size: 30px; color: #fff; }
table { border-collapse: collapse; width: 100%; } td, th { text-align: left; padding: 4px 8px; border-top: 1px solid #2b2e34; }
.legend { position: absolute; left: 8px; right: 8px; bottom: 4px; height: 15px; overflow: hidden; font-size: 11px; white-space: nowrap; }
.legend i { display: inline-block; width: 10px; height: 3px; margin: 0 4px 3px 0; } .legend span { margin-right: 10px; }
svg { position: absolute; left: 0; top: 24px; } svg text { fill: #8e8e99; font-size: 10px; }
</style>
`

// Draw writes the page.
func (p Page) Draw(ctx context.Context, to io.Writer) error {
	if _, err := io.WriteString(to, style); err != nil {
		return err
	}
	for _, one := range p.Board.Panels {
		var drawn string
		if row := one.RowPanel; row != nil {
			drawn = fmt.Sprintf(`<div class="row" style="%s">%s</div>`, place(*row.GridPos), html.EscapeString(*row.Title))
		} else {
			inside, colour, err := p.inside(ctx, *one.Panel)
			if err != nil {
				return fmt.Errorf("draw %s: %w", *one.Panel.Title, err)
			}
			drawn = fmt.Sprintf(`<div class="panel" style="%sbackground:%s"><h2>%s</h2>%s</div>`,
				place(*one.Panel.GridPos), colour, html.EscapeString(*one.Panel.Title), inside)
		}
		if _, err := fmt.Fprintln(to, drawn); err != nil {
			return err
		}
	}
	return nil
}

// Size is the page's, in pixels.
func (p Page) Size() (width, height int) {
	for _, one := range p.Board.Panels {
		if one.Panel != nil {
			height = max(height, int(one.Panel.GridPos.Y+one.Panel.GridPos.H)*cellHeight)
		}
	}
	return 24*cellWidth + gap, height + gap
}

func place(at dashboard.GridPos) string {
	return fmt.Sprintf("left:%dpx;top:%dpx;width:%dpx;height:%dpx;",
		at.X*cellWidth+gap, at.Y*cellHeight+gap, at.W*cellWidth-gap, at.H*cellHeight-gap)
}

const plain = "#181b1f"

func (p Page) inside(ctx context.Context, panel dashboard.Panel) (drawn, colour string, err error) {
	switch panel.Type {
	case "stat":
		return p.stat(ctx, panel)
	case "table":
		drawn, err = p.table(ctx, panel)
	default:
		drawn, err = p.chart(ctx, panel)
	}
	return drawn, plain, err
}

// now answers a panel's only query.
func (p Page) now(ctx context.Context, panel dashboard.Panel) (model.Vector, error) {
	found, _, _, err := p.Source.Query(ctx, Queries(panel, p.Window)[0].Expr, time.Now())
	if err != nil {
		return nil, err
	}
	return found.(model.Vector), nil
}
