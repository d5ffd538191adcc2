package saga

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// transact runs a local action, or sends a command, in the instance's transaction.
func (e *effort) transact(ctx context.Context) bool {
	timeout, lock := sendTimeout, store.SagaLock{}
	if e.plan.kindOf(e.found.SagaState) == local {
		timeout = e.timeout(e.found.SagaState)
		if rule := e.plan[e.plan.index(e.found.Step)]; rule.Given || rule.Event { // no Timeout is theirs, so nothing has fitted it to the lease
			timeout = min(timeout, e.config.Lease/2)
		}
		if e.lastingKeys {
			lock.Messages = messagesOf(e.found)
		}
	}
	lock.IdleTimeout = timeout + time.Second
	// Steps are short, so one that is in progress at shutdown is allowed to finish.
	working, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	began, ofStep := false, false
	try := func() (bool, error) {
		ofStep = false
		return e.commit(working, lock, func(ctx context.Context, current store.Saga) (outcome, error) {
			began = true
			out, err := e.act(ctx, current)
			ofStep = err != nil
			return out, err
		})
	}
	on, err := try()
	// Where Postgres would wait for a lock, other stores report a conflict. Both last until the step's timeout.
	for rivals := (conflict.Pauses{}); errors.Is(err, store.ErrConflict) && ctx.Err() == nil && rivals.Wait(working); {
		on, err = try()
	}
	switch {
	case err == nil:
		return on
	case ofStep: // its error may be about another instance
		err = unavailable.Mark(err)
	case errors.Is(err, store.ErrSagaMoved), errors.Is(err, store.ErrNoSaga), errors.Is(err, store.ErrUnknownOutcome):
		e.leave(ctx, err)
		return false
	}
	out := e.classify(working, err)
	switch {
	case out.what == "" && began && working.Err() != nil:
		out.what = failed // it has taken too long, wherever it was held up
	case out.what == refused && e.found.Sent:
		out.what = overdue // resending failed, but the first command is still in flight
	}
	return e.end(ctx, out)
}

// act runs the action in the transaction that ctx carries.
func (e *effort) act(ctx context.Context, current store.Saga) (outcome, error) {
	action := e.action(current.SagaState)
	if action.kind == local {
		data, err := action.run(ctx, current.Data)
		failpoint.Hit(failpoint.SagaWritten)
		return outcome{what: succeeded, data: data}, err
	}
	out := outcome{what: sent}
	if e.lost.held.unsent {
		out = e.lost.held
	}
	if action.event != nil {
		return out, nil
	}
	command, data, err := action.send(ctx, current.Data)
	if out.data = data; err != nil || out.unsent {
		return out, err
	}
	command.Headers = e.addressed(command.Headers, current)
	err = outbox.Append(ctx, e.store, command)
	failpoint.Hit(failpoint.SagaWritten)
	return out, err
}

// addressed returns the headers of a command with those of the instance's current action.
func (e *effort) addressed(own map[string]string, current store.Saga) map[string]string {
	to := addressOf(current)
	to.Began = cmp.Or(e.lost.began(), to.Began)
	all := to.Onto(own)
	all[address.Sent] = current.ChangedAt.UTC().Format(time.RFC3339)
	e.addDeadline(all, current)
	if headers.IsPlain(e.name) {
		all[address.Saga] = e.name
	}
	if topic := e.config.AnswerTopic; topic != "" {
		all[address.AnswerTo] = topic
	}
	switch rule := e.plan[e.plan.index(current.Step)]; {
	case !current.Undoing:
	case rule.Kind != commanded, rule.Event:
		all[address.Undoes] = address.NoCommand
	case !inDoubt(current.SagaState):
		all[address.Undoes] = address.KnownEffect
	}
	if e.lastingKeys {
		all[headers.SagaRetention] = e.retention.String()
	}
	if asked := current.Headers[headers.SagaLasting]; asked != "" {
		all[headers.SagaLasting] = asked
	}
	return all
}

// addressOf returns the address of an instance's current action.
func addressOf(found store.Saga) address.Address {
	to := address.Address{Instance: found.ID, Began: began(found), Step: found.Step, Generation: found.Generation}
	if found.Undoing {
		to.Generation, to.Undo = found.Done[len(found.Done)-1].Generation, found.Generation
	}
	return to
}
