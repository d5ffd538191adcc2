package postgres

import (
	"time"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// The ring keeps claims whose intent has a stable time, in a table a day. With these
// numbers a table is emptied before its day comes round again, with two days to spare.
const (
	// RingMaxAge is the maximum age at which an intent with a stable time is claimed in the ring of
	// daily tables. Older intents are claimed in the main inbox table.
	RingMaxAge = 31 * day
	// ringRetention is the longest retention of a consumer whose keys have a stable time.
	ringRetention = 31 * day

	day = 24 * time.Hour
)

// The build fails when a table would hold two days at once.
const _ = uint((db.RingDays*day - RingMaxAge - ringRetention - 2*day) / day)

// claimYoung inserts into the ring in one statement, for an intent at least an hour short of RingMaxAge
// (744 hours). No other transaction can be inserting it into inbox, so that needs no check.
const claimYoung = `
INSERT INTO oncebox.inbox_ring (consumer, claim_id, fingerprint, failed)
SELECT $3, $4, $5, $6
WHERE $2::timestamptz <= oncebox.clock() + interval '24 hours'
  AND $2::timestamptz > oncebox.clock() - interval '743 hours'
  AND pg_try_advisory_xact_lock($1)`

// ageOf asks why claimYoung took nothing: too far in the future, or not young any more.
const ageOf = `
SELECT age < interval '-24 hours', age >= interval '743 hours'
FROM (SELECT oncebox.clock() - $1::timestamptz AS age OFFSET 0) AS intent`

// tryLock is a separate statement before a claim of any age, and passes its result in a setting.
//
// Invariant: the claim's snapshot and clock must be taken after the lock. Otherwise two deliveries on
// either side of RingMaxAge would not see each other, and would insert into different tables.
const tryLock = `SELECT set_config('oncebox_claim.locked', pg_try_advisory_xact_lock($1)::text, true)`

// claimInRing and claimBesideRing insert an intent of any age where its age wants it,
// unless the claim is in either place.
//
// Invariant: in this order. An intent that is too old for the first is old enough for the
// second; should the clock step back in between, neither inserts, and the claim is tried
// again as one in flight. And clock() and not now(): a transaction that began before
// another but comes to the lock after it must not see a younger age.
const claimInRing = `
INSERT INTO oncebox.inbox_ring (consumer, claim_id, fingerprint, failed)
SELECT $2, $3, $4, $5
FROM (SELECT oncebox.clock() - $1::timestamptz AS age OFFSET 0) AS intent
WHERE current_setting('oncebox_claim.locked') = 'true'
  AND age >= interval '-24 hours'
  AND age <= interval '744 hours'
  AND (SELECT claim_id FROM oncebox.inbox` + db.ByIndex + ` WHERE claim_id = ANY (ARRAY[$3::uuid]) ORDER BY claim_id LIMIT 1) IS NULL`

const claimBesideRing = `
INSERT INTO oncebox.inbox (consumer, claim_id, fingerprint, failed)
SELECT $2, $3, $4, $5
FROM (SELECT oncebox.clock() - $1::timestamptz AS age OFFSET 0) AS intent
WHERE current_setting('oncebox_claim.locked') = 'true'
  AND age > interval '744 hours'
  AND (SELECT claim_id FROM oncebox.inbox_ring` + db.ByIndex + ` WHERE claim_id = ANY (ARRAY[$3::uuid]) ORDER BY claim_id LIMIT 1) IS NULL`
