package compare

import (
	"context"
	"errors"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// turnBackRefunded finds the instances that a restore has parked on their way forward, and whose lost run has made a compensating call.
// A refund need not name its payment, so only the key or the reference of that call shows it.
func (r *reconciliation) turnBackRefunded(ctx context.Context) error {
	if r.store.Sagas == nil || r.store.Watched == nil || len(r.order.Release) == 0 {
		return nil
	}
	all, err := triage.ParkedByRestore(ctx, r.store)
	for _, one := range all {
		found, is := r.lostCompensation(one)
		if !is {
			continue
		}
		turned := false
		if !r.dry {
			err := saga.NewOperator(r.store.Sagas).Expecting(one.Version).TurnBack(ctx, one.ID, r.order.Who, r.order.Why)
			if turned = err == nil; !turned && !errors.Is(err, saga.ErrCannotTurnBack) && !errors.Is(err, store.ErrSagaMoved) {
				return err
			}
		}
		r.list(Finding{Difference: found, Resolved: turned})
	}
	return err
}

func (r *reconciliation) lostCompensation(of store.Saga) (found Difference, is bool) {
	if of.Undoing {
		return found, false
	}
	start := address.Start(of.ID, of.CreatedAt, of.Namespace)
	for _, done := range of.Done {
		lost := store.Unresolved{Key: dedup.Key{Scope: of.Key.Scope, ID: address.StepID(of.Name, of.ID, start, done.Name, true, 1)}, Namespace: of.Namespace}
		for _, consumer := range r.order.Release {
			if calls := r.lostCalls(consumer, lost, habitsOf(r.restored.habits, consumer).sites); len(calls) > 0 {
				return Difference{What: Compensated, Saga: of.ID, Consumer: consumer, Step: done.Name, Reference: calls[0].Reference, Objects: r.objectsOf(calls)}, true
			}
		}
	}
	return found, false
}
