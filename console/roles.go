package console

import (
	"context"
	"net/http"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// optional holds the roles that a store may lack. sagas, outbox and lifecycle are then nil.
type optional struct {
	roles     *roles.Store
	sagas     store.Sagas
	outbox    store.Operator
	lifecycle store.Lifecycle
	command   func(arguments ...string) string
	releases  bool // see [triage.Releases]
}

func optionalOf(st Roles) optional {
	found := roles.Of(st)
	o := optional{roles: found, command: triage.CommandOf, releases: triage.Releases(found), lifecycle: found.Lifecycle}
	o.sagas = found.Sagas
	o.outbox = found.Operator
	if advising := found.Advising; advising != nil {
		o.command = advising.Command
	}
	return o
}

// lacks returns the role that a section of the navigation needs, if the store lacks it.
func (o optional) lacks(section string) (role string) {
	switch {
	case section == "sagas" && o.sagas == nil:
		return "store.Sagas"
	case section == "outbox" && o.outbox == nil:
		return "store.Operator"
	case section == "consumers" && o.lifecycle == nil:
		return "store.Lifecycle"
	}
	return ""
}

// off returns the roles that the store lacks.
func (o optional) off() (missing []string) {
	for _, section := range []string{"sagas", "outbox"} {
		if role := o.lacks(section); role != "" {
			missing = append(missing, role)
		}
	}
	return missing
}

// need refuses a request that needs a section's role, if the store lacks it.
func (o optional) need(section string) error {
	if role := o.lacks(section); role != "" {
		return refusal{http.StatusNotFound, "This store lacks the role " + role + ", so the console can't show or do that."}
	}
	return nil
}

// findSaga is as in [store.Sagas]. A store without sagas has no instance.
func (o optional) findSaga(ctx context.Context, id dedup.ClaimID) (store.Saga, error) {
	if o.sagas == nil {
		return store.Saga{}, store.ErrNoSaga
	}
	return o.sagas.FindSaga(ctx, id)
}

// unavailableTopics returns the topics that the oldest parked messages wait for.
func (o optional) unavailableTopics(ctx context.Context, state store.OutboxState) ([]string, error) {
	if state.Parked == 0 {
		return nil, nil
	}
	parked, err := o.outbox.ListParked(ctx, 0, pageSize, false)
	return unavailable(parked), err
}

// outboxState is as in [store.Operator]. A store without an outbox has nothing in it.
func (o optional) outboxState(ctx context.Context) (store.OutboxState, error) {
	if o.outbox == nil {
		return store.OutboxState{}, nil
	}
	state, err := o.outbox.State(ctx)
	if err == nil {
		_, err = triage.CountCalls(ctx, o.roles, &state)
	}
	return state, err
}
