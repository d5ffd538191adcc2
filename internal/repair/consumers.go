package repair

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/internal/repair/census"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
)

// ListConsumers finds all consumers, and the groups of Postgres streams.
type ListConsumers struct{}

// Arguments implements [Action].
func (ListConsumers) Arguments() []string { return []string{"consumers"} }

// Find returns the errors of [census.Take].
func (ListConsumers) Find(ctx context.Context, st *roles.Store) (*census.Census, error) {
	if err := needRole(st.Watched); err != nil {
		return nil, err
	}
	return census.Take(ctx, st)
}

// PauseConsumer stops a consumer of a service in all its processes.
type PauseConsumer struct {
	Order
	Consumer string
}

// Arguments implements [Action].
func (a PauseConsumer) Arguments() []string { return []string{"consumers", "pause", a.Consumer} }

// Paused is the result of [PauseConsumer].
type Paused struct {
	triage.Pause
	// Changed is false if the consumer was paused already.
	Changed bool
	// Now is the store's time.
	Now time.Time
}

// Plan returns what Do would return, and changes nothing.
func (a PauseConsumer) Plan(ctx context.Context, st *roles.Store) (Paused, error) {
	return a.run(ctx, st, true)
}

// Do returns the refusals of [servicestate.Pause], or a [RefusedError] if the name is not a consumer's.
func (a PauseConsumer) Do(ctx context.Context, st *roles.Store) (Paused, error) {
	return a.run(ctx, st, false)
}

func (a PauseConsumer) run(ctx context.Context, st *roles.Store, dry bool) (Paused, error) {
	if err := cmp.Or(needRole(st.Lifecycle), needRole(st.Watched)); err != nil {
		return Paused{}, err
	}
	overview, err := st.Watched.Overview(ctx)
	if err != nil {
		return Paused{}, err
	}
	facts := triage.Facts{Whole: overview}
	if err := cmp.Or(facts.FindStandings(ctx, st), facts.FindPauses(ctx, st)); err != nil {
		return Paused{}, err
	}
	signed, err := servicestate.ContractOf(ctx, st.Lifecycle, a.Consumer)
	if err != nil {
		return Paused{}, err
	}
	changed, err := servicestate.Pause(ctx, st, servicestate.PauseOrder{Consumer: a.Consumer, Who: a.Who, Why: a.Why, Now: overview.Now, Dry: dry})
	if errors.Is(err, servicestate.ErrNotInService) {
		if other := refuseOther(ctx, st, a.Consumer); other != nil {
			return Paused{}, other
		}
	}
	if err != nil {
		return Paused{}, err
	}
	pause, ok := facts.Pauses[a.Consumer]
	if changed || !ok {
		pause = facts.PauseOf(a.Consumer, signed, overview.Now)
	}
	return Paused{Pause: pause, Changed: changed, Now: overview.Now}, nil
}

// ResumeConsumer lets a paused consumer go on.
type ResumeConsumer struct {
	Order
	Consumer string
}

// Arguments implements [Action].
func (a ResumeConsumer) Arguments() []string { return []string{"consumers", "resume", a.Consumer} }

// Plan reports whether the consumer is paused.
func (a ResumeConsumer) Plan(ctx context.Context, st *roles.Store) (bool, error) {
	return a.run(ctx, st, true)
}

// Do reports whether the consumer was paused. A name that is not a consumer's is a [RefusedError].
func (a ResumeConsumer) Do(ctx context.Context, st *roles.Store) (bool, error) {
	return a.run(ctx, st, false)
}

func (a ResumeConsumer) run(ctx context.Context, st *roles.Store, dry bool) (bool, error) {
	if err := cmp.Or(needRole(st.Lifecycle), needRole(st.Watched)); err != nil {
		return false, err
	}
	overview, err := st.Watched.Overview(ctx)
	if err != nil {
		return false, err
	}
	changed, err := servicestate.Resume(ctx, st, servicestate.PauseOrder{Consumer: a.Consumer, Who: a.Who, Why: a.Why, Now: overview.Now, Dry: dry})
	if err != nil || changed {
		return changed, err
	}
	return false, refuseOther(ctx, st, a.Consumer)
}

// AcknowledgeLoss declares that an operator has dealt with the messages that a broker has deleted unread.
type AcknowledgeLoss struct {
	Order
	Consumer string
}

// Arguments implements [Action].
func (a AcknowledgeLoss) Arguments() []string {
	return []string{"consumers", "acknowledge", a.Consumer}
}

// Plan returns the consumer's loss, which may be none. A name that is not a consumer's is a [RefusedError].
func (a AcknowledgeLoss) Plan(ctx context.Context, st *roles.Store) (servicestate.Loss, error) {
	all, err := ListConsumers{}.Find(ctx, st)
	if err != nil {
		return servicestate.Loss{}, err
	}
	if own := all.Consumers[a.Consumer]; own != nil {
		return own.Standing.Loss, nil
	}
	return servicestate.Loss{}, mistaken(remarkf("there is no such consumer; `%v` lists them", ListConsumers{}))
}

// Do ends the loss, and returns it. Its errors are those of Plan, and the store's.
func (a AcknowledgeLoss) Do(ctx context.Context, st *roles.Store) (servicestate.Loss, error) {
	if loss, err := a.Plan(ctx, st); err != nil || !loss.Exists() {
		return loss, err
	}
	return servicestate.AcknowledgeLoss(ctx, st, a.Consumer, a.Who, a.Why)
}

// refuseOther returns nil for the name of a consumer. It does not echo an unknown name, which may be a key.
func refuseOther(ctx context.Context, st *roles.Store, name string) error {
	switch all, err := census.Take(ctx, st); {
	case err != nil:
		return err
	case all.Consumers[name] != nil:
		return nil
	case all.Others[name] != "":
		return mistaken(remarkf("%q is a %s, and only consumers can be paused", name, all.Others[name]))
	}
	return mistaken(remarkf("there is no such consumer, and jobs and sagas can't be paused; `%v` lists the consumers", ListConsumers{}))
}
