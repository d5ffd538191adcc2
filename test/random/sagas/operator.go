package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store"
)

const who, why = "operator", "the forecast allows it"

// operate lets each unknown outcome be repeated, or releases it if it has made no call, and redrives what the forecast allows, until ctx ends. It leaves the sagas alone.
func (w *world) operate(ctx context.Context) error {
	for deadline.Sleep(ctx, 2*time.Second) {
		for _, at := range w.places {
			if err := errors.Join(at.repeat(ctx), w.redrive(ctx, at)); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
	return nil
}

func (p place) repeat(ctx context.Context) error {
	unknown, err := p.store.Unresolved(ctx, "till", 0, 0, 1000)
	for _, one := range unknown { // it fails for a record that has changed meanwhile; if it always did, the instance would stall
		decision := store.Resolution{ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation, Verb: store.ResolveRepeated, Who: who, Why: why}
		if errors.Is(p.store.Resolve(ctx, decision, nil), store.ErrNotRepeatable) && !slices.ContainsFunc(one.Calls, mayHaveEffect) { // it was killed before its call
			decision.Verb = store.ResolveReopened
			_ = p.store.Resolve(ctx, decision, nil)
		}
	}
	return err
}

func mayHaveEffect(call store.MadeCall) bool { return !call.Fate().Harmless() }

// redrivable returns the letters that a redrive would send.
func (p place) redrivable(ctx context.Context) ([]store.Forecast, error) {
	letters, err := p.store.ListLetters(ctx, store.LetterQuery{}, 1000)
	if err != nil || len(letters) == 0 {
		return nil, err
	}
	all, err := p.store.Forecast(ctx, letters)
	return slices.DeleteFunc(all, func(one store.Forecast) bool { return !one.Prospect.Sent() }), err
}

func (w *world) redrive(ctx context.Context, at place) error {
	letters, err := at.redrivable(ctx)
	for _, one := range letters {
		switch _, err := at.store.Redrive(ctx, store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: one.Letter.ID, Who: who, Why: why}}); {
		case err == nil:
			w.redriven++
		case !errors.Is(err, store.ErrClaimTaken) && !errors.Is(err, store.ErrNoLetter): // a compensation may have come meanwhile
			return err
		}
	}
	return err
}
