package sweep

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Tables without an index on time are swept by ranges of their blocks, as they lie on disk: that
// costs the same at any size, and claims have no index to keep for it.

// rowsOfBlock is about how many rows a block has.
var rowsOfBlock = map[store.SweepPart]int{store.SweepClaims: 128, store.SweepAnswers: 16, store.SweepSagas: 8}

// tableBlocks counts the blocks of a table.
const tableBlocks = `SELECT pg_relation_size('oncebox.swept_table') / current_setting('block_size')::bigint`

// sweepBlocks goes through the next blocks of a table. What is written to blocks that it has passed is
// too young to be forgotten, or waits for the next time.
func (s *Store) sweepBlocks(ctx context.Context, on db.Session, order store.SweepOrder, position int64, done *store.Swept) (next int64, err error) {
	var blocks int64
	if err := on.Row(ctx, s.ready().blocks[order.Part], nil, &blocks); err != nil {
		return 0, err
	}
	next = position + max(1, int64(order.Rows/rowsOfBlock[order.Part]))
	err = on.Row(ctx, s.ready().parts[order.Part][0].delete, []any{fmt.Sprintf("(%d,0)", position), fmt.Sprintf("(%d,0)", next)}, &done.Removed)
	if next >= blocks {
		next = 0
	}
	return next, err
}

// A claim is kept as long as its dead letter or its deferred message: sent again, the message is still known.
//
// Invariant: here and in the other parts, OFFSET makes EXISTS a search for each expired row. It could read all letters.
const doomedClaims = `
claim.at < $until(claim)
AND NOT (claim.failed AND EXISTS (SELECT FROM oncebox.dead_letter AS letter WHERE letter.claim_id = claim.claim_id OFFSET 0))
AND NOT $deferred(claim)`

// deleteClaims must read only the chunk's blocks; a test checks its plan.
const deleteClaims = `
WITH gone AS (
  DELETE FROM oncebox.inbox AS claim
  WHERE claim.ctid >= $1::text::tid AND claim.ctid < $2::text::tid AND $doomed
  RETURNING claim.consumer
)
SELECT count(*) FROM gone`

const countClaims = given + `
SELECT count(*)
FROM oncebox.inbox AS claim
WHERE $doomed`

// given declares both parameters, which not every statement uses.
const given = `WITH given AS (SELECT $1::float8, $2::float8)`

// doomedAnswers are kept for a shorter time than their records. What a step has changed in its saga is
// in its answer. It does not name the status, whose index the planner could read instead of the chunk's blocks.
const doomedAnswers = `
record.completed_at IS NOT NULL AND least(record.response_expires_at, record.expires_at) <= ` + soberNow + `
AND (record.response_body IS NOT NULL OR record.response_header IS NOT NULL)` + sagaHasEnded

const dropAnswers = `
WITH gone AS (
  UPDATE oncebox.idempotency_store AS record
  SET response_header = NULL, response_body = NULL, response_sealed = false, response_omitted = 'age'
  WHERE record.ctid >= $1::text::tid AND record.ctid < $2::text::tid AND $doomed
  RETURNING record.consumer
)
SELECT count(*) FROM gone`

const countAnswers = given + `
SELECT count(*)
FROM oncebox.idempotency_store AS record
WHERE $doomed`

const doomedSagas = `saga.ended_at IS NOT NULL AND saga.ended_at < ` + soberNow + ` - (SELECT retention FROM oncebox.consumer WHERE id = saga.consumer)`

// deleteSagas deletes their logs too.
const deleteSagas = `
WITH gone AS (
  DELETE FROM oncebox.saga
  WHERE saga.ctid >= $1::text::tid AND saga.ctid < $2::text::tid AND $doomed
  RETURNING saga.id
), logs AS (
  DELETE FROM oncebox.saga_log AS entry
  WHERE entry.saga_id = ANY (ARRAY(SELECT id FROM gone))
)
SELECT count(*) FROM gone`

const countSagas = given + `
SELECT count(*)
FROM oncebox.saga
WHERE $doomed`
