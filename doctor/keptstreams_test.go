package doctor_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/doctor"
	"github.com/oncebox/oncebox/store"
)

func TestDoctor_ShowsAStreamUntilItsOldRowsAreSwept(t *testing.T) {
	t.Parallel()
	b := setup(t)
	messages, offsets := b.table("watermill_orders"), b.table("watermill_offsets_orders")
	b.exec(`CREATE TABLE ` + messages + ` AS
SELECT n AS "offset", now() - (2 - n) * interval '2 days' AS created_at, pg_current_xact_id() AS transaction_id FROM generate_series(1, 2) AS n;
CREATE TABLE ` + offsets + ` AS SELECT 0::bigint AS offset_acked, '0'::xid8 AS last_processed_transaction_id`)
	shownAfterSweep := func() bool {
		_, err := b.st.ExpireStreams(t.Context(), store.ExpiryOrder{After: day})
		require.NoError(t, err)
		return slices.ContainsFunc(b.ownFindings(), func(one doctor.Finding) bool { return one.Subject == "stream "+b.db.Schema+".watermill_orders" })
	}
	require.True(t, shownAfterSweep(), "a group has not read it")
	b.exec(`DELETE FROM ` + offsets)
	require.False(t, shownAfterSweep())
}
