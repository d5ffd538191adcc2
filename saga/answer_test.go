package saga

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/store"
)

func TestHasPassed_OnlyWhatTheInstanceNeverAwaitsAgain(t *testing.T) {
	t.Parallel()
	action, undoing := address.Address{Step: "ship", Generation: 2}, address.Address{Step: "ship", Generation: 1, Undo: 2}
	for fact, row := range map[string]struct {
		state           store.SagaState
		action, undoing bool
	}{
		"at an earlier step":        {store.SagaState{Step: "look", Generation: 3}, false, false},
		"at the same try":           {store.SagaState{Step: "ship", Generation: 2}, false, false},
		"at a later try":            {store.SagaState{Step: "ship", Generation: 3}, true, false},
		"at a later step":           {store.SagaState{Step: "confirm", Generation: 1}, true, false},
		"undoing a later step":      {store.SagaState{Undoing: true, Step: "confirm", Generation: 3}, true, false},
		"undoing it, same try":      {store.SagaState{Undoing: true, Step: "ship", Generation: 2}, true, false},
		"undoing it, at a next try": {store.SagaState{Undoing: true, Step: "ship", Generation: 3}, true, true},
		"undoing an earlier step":   {store.SagaState{Undoing: true, Step: "look", Generation: 1}, true, true},
		"ended":                     {store.SagaState{Status: store.SagaCompleted}, true, true},
	} {
		require.Equal(t, [2]bool{row.action, row.undoing}, [2]bool{checkout.hasPassed(row.state, action), checkout.hasPassed(row.state, undoing)}, fact)
	}
}
