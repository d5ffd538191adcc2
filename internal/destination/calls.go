package destination

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// The relay of a function holds its lease only during a call. So each scheduled call leaves its time among the contracts.

const callsName = " scheduled"

type calls struct {
	Last time.Time `json:"last_call"`
}

// LastCall returns the store's time of the last scheduled call, or zero. A store that lacks the role, its table or the rights has none.
func LastCall(ctx context.Context, st *roles.Store) (time.Time, error) {
	keeper := st.Contracts
	if keeper == nil {
		return time.Time{}, nil
	}
	found, _, err := readCalls(ctx, keeper)
	return found.Last, unlessUnkept(err)
}

func readCalls(ctx context.Context, from store.Contracts) (found calls, revision int64, err error) {
	all, err := from.Contracts(ctx)
	if i := slices.IndexFunc(all, func(one store.Contract) bool { return one.Consumer == callsName }); err == nil && i >= 0 {
		revision, err = all[i].Revision, json.Unmarshal(all[i].Terms, &found)
	}
	if err != nil {
		return found, 0, fmt.Errorf("read the last scheduled call: %w", err)
	}
	return found, revision, nil
}

// NoteCall records a scheduled call that has published the outbox.
func NoteCall(ctx context.Context, st *roles.Store) error {
	keeper := st.Contracts
	if keeper == nil {
		return nil
	}
	found, revision, err := readCalls(ctx, keeper)
	if err == nil {
		found.Last, err = st.Clock.Now(ctx)
	}
	if err == nil {
		terms, _ := json.Marshal(found) // a time of this era always encodes
		err = keeper.SaveContract(ctx, store.Contract{Consumer: callsName, Revision: revision + 1, Terms: terms})
	}
	if errors.Is(err, store.ErrConflict) { // another function has just been called
		return nil
	}
	return unlessUnkept(err)
}
