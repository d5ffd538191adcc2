package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDeferred_TendingReachesEveryLanePageByPage(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	_, err := heldLane.Hold(t.Context(), st, 0)
	require.NoError(t, err)
	execIn(t, db, `
INSERT INTO oncebox.inbox_deferred (id, lane, source, consumer, broker, topic, message_id, metadata, payload)
SELECT md5(i::text)::uuid, md5(i::text)::uuid, source, consumer, '', topic, '', '{}', ''
FROM oncebox.inbox_deferred, generate_series(1, 4500) AS i`)
	for range 3 {
		_, err := st.TendDeferred(t.Context(), heldLane.Retrier(), 0, 1)
		require.NoError(t, err)
	}
	require.Equal(t, map[string]int{"due": 4500}, db.Counts(t, `SELECT 'due', count(due) FROM %s`, "inbox_deferred"))
}
