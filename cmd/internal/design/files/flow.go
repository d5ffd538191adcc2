package files

import (
	"time"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// step is a saga step, with the names of the generated fields that hold its implementation.
type step struct {
	Name, Do, Undo string
	// How says how it is done, and undone: "by saga.Leased, on payments".
	How, UndoneHow  string
	Pivot, Harmless bool
	Attempts        int
	// Fails says that it fails once in its test.
	Fails bool
}

// ways are how steps are made.
var ways = map[string]string{"local": "saga.Local", "leased": "saga.Leased", "commanded": "saga.Command"}

// saga has the definition of one.
func (b *builder) saga(p *part) {
	p.Maker, p.Doing = b.own("New"+p.Ident), b.own(p.Ident+"Steps")
	if p.Compares != "" {
		p.Settings = append(p.Settings, setting{"Fingerprint", p.Compares, ""})
	}
	p.Settings = append(p.Settings, times(map[string]design.Fact[time.Duration]{"Retention": p.Retention})...)
	taken := make(names)
	p.Flow = make([]step, len(p.Steps))
	for i, one := range p.Steps {
		made := step{Name: one.Name, Do: taken.exported(one.Name), How: ways[one.Kind], Pivot: one.Pivot, Harmless: one.Harmless, Attempts: one.Attempts, Fails: i == min(1, len(p.Steps)-1)}
		if one.By != "" {
			made.How += ", on the consumer " + plain(one.By)
		}
		if one.Undo != "" && !one.Pivot && !one.Harmless {
			made.Undo, made.UndoneHow = taken.own("Undo"+made.Do), ways[one.Undo]
		}
		p.Flow[i] = made
	}
}
