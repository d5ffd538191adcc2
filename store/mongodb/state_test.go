package mongodb_test

import (
	"context"
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/v2/event"

	"github.com/oncebox/oncebox/internal/testing/moving"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

func TestState_CountsAMessageThatMovesMeanwhile(t *testing.T) {
	t.Parallel()
	mover := new(moving.Mover)
	st := replicaSet.bed(t)
	monitor := &event.CommandMonitor{Started: func(context.Context, *event.CommandStartedEvent) { mover.BeforeRequest() }}
	client := connect(t, mongodb.Guard(replicaSet.options(t).SetMonitor(monitor)))
	observer := open(t, client.Database(st.db.Name()), mongodb.Config{})
	mover.Check(t, st, observer, func(message store.Message) {
		unit, ctx := st.take(rand.Text())
		require.NoError(t, st.Append(ctx, message))
		require.NoError(t, unit.Commit(t.Context()))
	})
}
