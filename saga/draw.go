package saga

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/outbox"
)

// Draw returns the diagram of a saga from its stored rules, without its code. A [Runner] stores the rules, and
// [github.com/oncebox/oncebox/store.Sagas.SagaRules] returns them. Draw returns an error for rules that [New] would
// reject.
func Draw(name string, rules []byte) (Diagram, error) {
	d, err := ruled(name, rules)
	if err != nil {
		return Diagram{}, fmt.Errorf("draw saga %s: %w", name, err)
	}
	return d.Diagram(), nil
}

// ruled is a definition with these rules, whose steps do nothing.
func ruled(name string, rules []byte) (*definition, error) {
	var stored plan
	if err := json.Unmarshal(rules, &stored); err != nil {
		return nil, fmt.Errorf("rules: %w", err)
	}
	d := Definition[struct{}]{Name: name}
	for i, one := range stored {
		if !one.Kind.known() || one.Undo != "" && !one.Undo.known() {
			return nil, fmt.Errorf("rules: step %d: kinds %q and %q: want %s, %s or %s", i+1, one.Kind, one.Undo, local, leased, commanded)
		}
		if one.Given {
			d.RolledBack = one.Undo.idle()
			continue
		}
		step := Step[struct{}]{
			Name: one.Name, Do: one.Kind.idle(), Compensate: one.Undo.idle(), Retry: Retry{MaxAttempts: one.Attempts},
			Pivot: one.Pivot && i < len(stored)-1, // the last step is an implicit pivot
		}
		if one.Event {
			handle.Of(&step.Do).Event, step.Timeout = new(handle.Event), defaultAnswerTimeout
		}
		if one.Harmless {
			step.NoCompensation = "stored"
		}
		d.Steps = append(d.Steps, step)
	}
	d = d.withDefaults()
	if err := d.validate(); err != nil {
		return nil, err
	}
	made := d.untyped()
	return &made, nil
}

func (k kind) known() bool { return k == local || k == leased || k == commanded }

// idle is an action of this kind that does nothing.
func (k kind) idle() Action[struct{}] {
	return Action[struct{}]{
		kind: k, by: struct{ Performer }{},
		run:  func(context.Context, *struct{}) error { return nil },
		send: func(context.Context, *struct{}) (message outbox.Message, err error) { return message, nil },
	}
}
