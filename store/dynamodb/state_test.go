package dynamodb_test

import (
	"crypto/rand"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/internal/testing/moving"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

func TestState_CountsAMessageThatMovesMeanwhile(t *testing.T) {
	t.Parallel()
	mover := new(moving.Mover)
	st := open(t, dynamodb.Config{})
	observer := st.another()
	observer.wire.Inject(func(dynamotest.Request) dynamotest.Fault {
		mover.BeforeRequest()
		return ""
	})
	mover.Check(t, st, observer, func(message store.Message) {
		unit, ctx := st.begin(rand.Text())
		require.NoError(t, st.Append(ctx, message))
		require.NoError(t, unit.Commit(t.Context()))
	})
}
