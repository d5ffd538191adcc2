package console

import (
	"context"
	"net/http"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// lacks returns the role that a section of the navigation or a pause needs, if the store lacks it.
func (c *Console) lacks(section string) (role string) {
	switch {
	case section == "sagas" && c.roles.Sagas == nil:
		return "store.Sagas"
	case section == "outbox" && c.roles.Operator == nil:
		return "store.Operator"
	case section == "deferred" && c.roles.DeferralReader == nil:
		return "store.DeferralReader"
	case section == "pause" && c.roles.Lifecycle == nil:
		return "store.Lifecycle"
	}
	return ""
}

// off returns the roles that the store lacks.
func (c *Console) off() (missing []string) {
	for _, section := range []string{"sagas", "outbox"} {
		if role := c.lacks(section); role != "" {
			missing = append(missing, role)
		}
	}
	return missing
}

// need refuses a request that needs a section's role, if the store lacks it.
func (c *Console) need(section string) error {
	if role := c.lacks(section); role != "" {
		return refusal{http.StatusNotFound, "This store lacks the role " + role + ", so the console can't show or do that."}
	}
	return nil
}

// findSaga is as in [store.Sagas]. A store without sagas has no instance.
func (c *Console) findSaga(ctx context.Context, id dedup.ClaimID) (store.Saga, error) {
	if c.roles.Sagas == nil {
		return store.Saga{}, store.ErrNoSaga
	}
	return c.roles.Sagas.FindSaga(ctx, id)
}

// unavailableTopics returns the topics that the oldest parked messages wait for.
func (c *Console) unavailableTopics(ctx context.Context, state store.OutboxState) ([]string, error) {
	if state.Parked == 0 {
		return nil, nil
	}
	parked, err := c.roles.Operator.ListParked(ctx, 0, pageSize, false)
	return unavailable(parked), err
}
