package repair

import (
	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
)

func orderOf(o cli.Order) repair.Order { return repair.Order{Who: o.Who, Why: o.Why} }

// planOrDo returns the method of an action that --dry-run asks for.
func planOrDo[F any](o cli.Order, plan, do F) F {
	if o.Dry {
		return plan
	}
	return do
}
