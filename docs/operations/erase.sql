-- Erases one person's data, and keeps the rows that prevent duplicates: see docs/security.md#erasing-personal-data.
-- Put the person's identifiers into the regular expression below. For a trial, replace the final COMMIT with ROLLBACK.
BEGIN;
CREATE OR REPLACE FUNCTION pg_temp.hit(VARIADIC texts text[]) RETURNS boolean
  RETURN array_to_string(texts, ' ') ~ '\m(customer-4711|c4711@example\.com)\M';
CREATE TEMPORARY TABLE their_saga ON COMMIT DROP AS
  SELECT id, ended_at IS NOT NULL AS ended FROM oncebox.saga WHERE pg_temp.hit(scope, saga_key, data::text, last_error);
CREATE TEMPORARY TABLE their_record ON COMMIT DROP AS
  SELECT claim_id, status <> 'PROCESSING' AND failure_class IS DISTINCT FROM 'indeterminate'
    AND NOT EXISTS (SELECT FROM oncebox.saga s WHERE s.id = r.saga AND s.ended_at IS NULL) AS ended
  FROM oncebox.idempotency_store r
  WHERE r.saga IN (SELECT id FROM their_saga) OR pg_temp.hit(claim_id::text,
    scope, idempotency_key, last_error, response_header::text, encode(response_body, 'escape'))
  FOR UPDATE OF r;

UPDATE oncebox.idempotency_store
  SET response_header = NULL, response_body = NULL, response_digest = NULL, response_sealed = false,
    response_omitted = 'policy', last_error = CASE WHEN pg_temp.hit(last_error) THEN 'erased' ELSE last_error END
  WHERE claim_id IN (SELECT claim_id FROM their_record WHERE ended);
UPDATE oncebox.saga SET data = 'null', scope = 'erased', saga_key = 'erased', last_error = ''
  WHERE id IN (SELECT id FROM their_saga WHERE ended);
UPDATE oncebox.saga_log SET reason = '', why = ''
  WHERE saga_id IN (SELECT id FROM their_saga WHERE ended) OR pg_temp.hit(reason, why);
UPDATE oncebox.claim_audit SET why = 'erased' WHERE pg_temp.hit(why);
UPDATE oncebox.idempotency_audit SET why = 'erased' WHERE pg_temp.hit(why);
UPDATE oncebox.outbox_audit SET why = 'erased', message_id = '', topic = '' WHERE pg_temp.hit(why, message_id, topic);
DELETE FROM oncebox.outbox m USING oncebox.outbox_position p -- only messages that a relay has passed
  WHERE p.bucket = m.bucket AND pg_temp.hit(message_id, topic, ordering_key, headers::text, encode(payload, 'escape'))
    AND (pg_visible_in_snapshot(m.xid, p.prev) OR pg_visible_in_snapshot(m.xid, p.cur) AND m.id <= p.last_id);

SELECT 'dead letter' AS remaining, id::text AS id FROM oncebox.dead_letter
  WHERE pg_temp.hit(message_id, topic, reason, metadata::text, encode(payload, 'escape'))
UNION ALL SELECT 'deferred', id::text FROM oncebox.inbox_deferred
  WHERE pg_temp.hit(message_id, topic, metadata::text, encode(payload, 'escape'))
UNION ALL SELECT 'parked', id::text FROM oncebox.outbox_parked
  WHERE pg_temp.hit(message_id, topic, ordering_key, last_error, headers::text, encode(payload, 'escape'))
UNION ALL SELECT 'unpublished', id::text FROM oncebox.outbox
  WHERE pg_temp.hit(message_id, topic, ordering_key, headers::text, encode(payload, 'escape'))
UNION ALL SELECT 'delayed', id::text FROM oncebox.outbox_delayed
  WHERE pg_temp.hit(message_id, topic, ordering_key, headers::text, encode(payload, 'escape'))
UNION ALL SELECT 'record', claim_id::text FROM their_record WHERE NOT ended
UNION ALL SELECT 'saga', id::text FROM their_saga WHERE NOT ended;
COMMIT;
