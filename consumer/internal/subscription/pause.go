package subscription

import (
	"context"
	"sync"
	"time"

	"github.com/ThreeDotsLabs/watermill"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
)

// UnlessPaused returns an Open for a broker whose messages can't be kept through a long pause. Once a pause has lasted for hold, the
// subscription stops as at a shutdown, except that running handlers get all their time. It opens again when the pause ends.
func UnlessPaused(hold time.Duration, logger watermill.LoggerAdapter, open Open) Open {
	log := NewLog(logger, nil)
	return func(ctx context.Context, output *Output) (run Run, err error) {
		gate := output.gate
		if !gate.IsClosed() {
			if run, err = open(ctx, output); err != nil || gate == nil {
				return run, err
			}
		}
		first := run
		return func(ctx, stopping, patience context.Context) {
			for run := first; run == nil || runUntilClosed(ctx, stopping, patience, gate, hold, run); {
				if !gate.AwaitOpen(stopping) {
					return
				}
				var err error
				if run, err = open(stopping, output); err != nil && deadline.Sleep(stopping, lookEvery) {
					log.Fault("resume", "Can't read again after a pause; trying again", err, nil)
				}
			}
		}, nil
	}
}

// runUntilClosed reports false if the subscription has ended by itself.
func runUntilClosed(ctx, stopping, patience context.Context, gate *feedback.Gate, hold time.Duration, run Run) bool {
	reading, stop := context.WithCancel(stopping)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer stop()
	watching.Go(func() {
		defer stop()
		gate.AwaitClosed(reading, hold)
	})
	run(ctx, reading, patience)
	return reading.Err() != nil
}
