package outbox

import (
	"context"
	"errors"
	"slices"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/wrapper"
	"github.com/oncebox/oncebox/store"
)

// useRoles sets what follows from the store's roles.
func (r *Relay) useRoles(st *roles.Store) {
	r.roles, r.holdups = st, onePerKey{r.store}
	if st.HoldupReader != nil {
		r.holdups, r.retries = st.HoldupReader, st.RetryReader
	}
	if st.Metered != nil {
		r.metered = st.Metered.Metered()
	}
}

// onePerKey stands in for [store.HoldupReader] with Parked, which returns one message per key.
type onePerKey struct{ outbox store.Outbox }

func (o onePerKey) ReadHoldup(ctx context.Context, bucket int, _ store.Limit, except []string) (store.Holdup, error) {
	for atOnce := parkedAtOnce; ; atOnce *= 4 {
		held, err := o.outbox.Parked(ctx, bucket, atOnce)
		all := len(held.Due) < atOnce
		held.Due = slices.DeleteFunc(held.Due, func(one store.Parked) bool { return slices.Contains(except, one.Topic) })
		if all || len(held.Due) > 0 || err != nil {
			return held, err
		}
	}
}

// warnOfNoDrain logs that RunAround can't wait for the last messages.
func (r *Relay) warnOfNoDrain(ctx context.Context) {
	r.config.Logger.WarnContext(ctx, "outbox: store lacks a role, and what it promises is off", "missing", "store.Operator",
		"risk", "RunAround does not wait for the last messages; they wait for the next relay",
		"next", "a wrapper must pass this role on: embed the store's own type, such as *postgres.Store, instead of an interface")
}

// refuseHiddenResumer refuses a sink that wraps a [Resumer] and is none itself. Other sinks have no need of the role.
func refuseHiddenResumer(sink Sink) error {
	if _, resumes := sink.(Resumer); resumes || !wrapper.Holds[Sink, Resumer](sink) {
		return nil
	}
	return errors.New("sink: wraps an outbox.Resumer and is none itself, so messages could be published twice after a takeover: " +
		"pass Resume and Mark on, or embed the sink's own type instead of an interface")
}
