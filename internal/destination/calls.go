package destination

import (
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// The relay of a function holds its lease only during a call. So each scheduled call leaves its time among the contracts.

const callsRecord servicestate.Record[calls] = servicestate.NameScheduled

type calls struct {
	Last time.Time `json:"last_call"`
}

// LastCall returns the store's time of the last scheduled call, or zero. A store that lacks the role, its table or the rights has none.
func LastCall(ctx context.Context, st *roles.Store) (time.Time, error) {
	if st.Contracts == nil {
		return time.Time{}, nil
	}
	found, _, err := callsRecord.Read(ctx, st)
	return found.Last, servicestate.UnlessUnprepared(err)
}

// NoteCall records a scheduled call that has published the outbox.
func NoteCall(ctx context.Context, st *roles.Store) error {
	if st.Contracts == nil {
		return nil
	}
	found, revision, err := callsRecord.Read(ctx, st)
	if err == nil {
		found.Last, err = st.Clock.Now(ctx)
	}
	if err == nil {
		err = callsRecord.Save(ctx, st, found, revision)
	}
	if errors.Is(err, store.ErrConflict) { // another function has just been called
		return nil
	}
	return servicestate.UnlessUnprepared(err)
}
