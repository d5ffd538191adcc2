package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func TestDoctor_ShowsAStreamUntilItsOldRowsAreSwept(t *testing.T) {
	t.Parallel()
	b := setup(t)
	messages, offsets := b.table("watermill_orders"), b.table("watermill_offsets_orders")
	b.exec(`CREATE TABLE ` + messages + ` AS
SELECT n AS "offset", now() - (2 - n) * interval '2 days' AS created_at, pg_current_xact_id() AS transaction_id FROM generate_series(1, 2) AS n;
CREATE TABLE ` + offsets + ` AS SELECT 'auditing' AS consumer_group, 0::bigint AS offset_acked, '0'::xid8 AS last_processed_transaction_id`)
	foundAfterSweep := func() (found string) {
		_, err := b.st.ExpireStreams(t.Context(), store.ExpiryOrder{After: day})
		require.NoError(t, err)
		for _, one := range b.ownFindings() {
			if one.Subject == "stream "+b.db.Schema+".watermill_orders" {
				found += one.Found
			}
		}
		return found
	}
	require.Contains(t, foundAfterSweep(), `keeps its old rows for group "auditing"`)
	b.exec(`DELETE FROM ` + offsets)
	require.Empty(t, foundAfterSweep())
}
