package saga

import (
	"context"
	"log/slog"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// Event describes a change of an instance, for metrics and traces. It contains none of the saga's data. An answer's
// event is reported again if its transaction was rolled back.
type Event struct {
	// Saga is the saga's name, and Instance the instance's ID.
	Saga     string
	Instance dedup.ClaimID
	// What is the event's name in the instance's log. Step is the affected step, and Undoing reports whether it was
	// being compensated.
	What    string
	Step    string
	Undoing bool
	// Status is the instance's status after the event.
	Status store.SagaStatus
	// Err is the failure, if any.
	Err error
}

// tell calls OnEvent. A panic in the hook must not affect the instance.
func (r *Runner) tell(ctx context.Context, was store.Saga, out outcome, now store.Saga) {
	defer func() {
		if recover() != nil {
			r.voice.panic.Log(ctx, r.config.Logger, slog.LevelError, "", "OnEvent of a saga runner panicked", "saga", now.Name)
		}
	}()
	r.logParked(ctx, was, now)
	r.config.OnEvent(ctx, Event{
		Saga: now.Name, Instance: now.ID, What: string(out.what), Step: was.Step, Undoing: was.Undoing, Status: now.Status, Err: out.err,
	})
}
