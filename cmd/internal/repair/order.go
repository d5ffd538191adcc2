package repair

import (
	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/repair"
)

func orderOf(o cli.Order) repair.Order { return repair.Order{Who: o.Who, Why: o.Why} }
