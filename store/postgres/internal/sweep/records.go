package sweep

import "github.com/oncebox/oncebox/store"

// recordKept spares an expired record whose message is deferred or may be redriven, or whose saga may still need it.
const recordKept = `
AND NOT EXISTS (SELECT FROM oncebox.dead_letter AS letter WHERE letter.claim_id = record.claim_id OFFSET 0)
AND NOT $deferred(record)` + sagaHasEnded

// sagaHasEnded also holds for records of no saga.
const sagaHasEnded = `
AND NOT (record.saga IS NOT NULL AND EXISTS (SELECT FROM oncebox.saga WHERE saga.id = record.saga AND saga.ended_at IS NULL OFFSET 0))`

const observed = `record.consumer IN (SELECT id FROM oncebox.consumer WHERE shadow)`

// doomedRecords have ended. Invariant: the first two lines are the predicate and the order of
// idempotency_store_expired, which is read for them; a clock outside of a SELECT is not looked up in
// an index. Records whose outcome is unknown wait for a
// person, at any age; those of observe mode don't.
const doomedRecords = `
record.status <> 'PROCESSING'
AND record.expires_at <= (SELECT ` + soberNow + ` - make_interval(secs => $2))
AND record.completed_at < $until(record)
AND (` + observed + ` OR record.failure_class IS DISTINCT FROM 'indeterminate')` + recordKept

// doomedReleased selects PROCESSING records that have no owner and had no effect: their message was never redelivered.
const doomedReleased = `
record.status = 'PROCESSING'
AND record.locked_until < (SELECT max(until) FROM $due AS due) AND record.locked_until < $until(record)
AND (record.released AND record.last_error <> '` + store.Repeated + `' OR ` + observed + `)` + recordKept

// deleteRecords deletes records in $first order, with their provider keys, and skips locked ones.
// Invariant: an array instead of a join leaves the planner no choice but the index.
const deleteRecords = `
WITH given AS (SELECT $1::bigint, $2::float8), doomed AS (
  SELECT record.claim_id
  FROM oncebox.idempotency_store AS record
  WHERE $doomed
  ORDER BY record.$first
  LIMIT $1
  FOR UPDATE OF record SKIP LOCKED
), gone AS (
  DELETE FROM oncebox.idempotency_store AS record
  WHERE record.claim_id = ANY (ARRAY(SELECT claim_id FROM doomed))
  RETURNING record.claim_id
), keys AS (
  DELETE FROM oncebox.provider_key AS made
  WHERE made.claim_id = ANY (ARRAY(SELECT claim_id FROM gone))
)
SELECT count(*) FROM gone`

const countRecords = given + `
SELECT count(*)
FROM oncebox.idempotency_store AS record
WHERE $doomed`

// deleteRemains and countRemains read a whole table; "remains" in them stands for one.
const (
	deleteRemains = `
WITH given AS (SELECT $1::bigint, $2::float8), gone AS (
  DELETE FROM oncebox.remains AS remains
  WHERE ctid = ANY (ARRAY(
    SELECT remains.ctid
    FROM oncebox.remains AS remains
    WHERE $doomed
    LIMIT $1))
  RETURNING remains.consumer
)
SELECT count(*) FROM gone`
	countRemains = given + `
SELECT count(*)
FROM oncebox.remains AS remains
WHERE $doomed`
)

// doomedRemains selects leftovers by table: the attempts of messages that were never redelivered,
// unless a dead letter may be redriven (they record whether it was undone); marks of runs; new-key counts of past
// minutes; and reports of processes that are gone, except each consumer's last.
var doomedRemains = []struct{ table, doomed string }{
	{"inbox_attempt", `
remains.last_at < $until(remains)
AND NOT EXISTS (SELECT FROM oncebox.dead_letter AS letter WHERE letter.claim_id = remains.claim_id OFFSET 0)
AND NOT $deferred(remains)`},
	{"inbox_run", `remains.at < $until(remains)`},
	{"idempotency_scope", `remains.minute < oncebox.clock() - interval '1 hour'`},
	{"report", `
remains.at > ` + latestNow + ` + interval '1 day' OR remains.at < ` + soberNow + ` - interval '1 day'
AND EXISTS (SELECT FROM oncebox.report AS later WHERE later.consumer = remains.consumer AND later.at > remains.at)`},
}
