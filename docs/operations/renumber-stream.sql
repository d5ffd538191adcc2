-- Repairs a stream of watermill-sql whose transaction IDs come from another Postgres cluster. Run it once for each topic:
--
--   psql "$DSN" -v ON_ERROR_STOP=1 -v messages=watermill_orders -v offsets=watermill_offsets_orders -f renumber-stream.sql
--
-- Every message gets transaction ID 0 and a new offset, in the order of publication, and each group continues before
-- its first unread message. Publishers and subscribers of the topic wait while the table is rewritten. It changes nothing
-- if all IDs belong to this cluster.
BEGIN ISOLATION LEVEL READ COMMITTED;
LOCK TABLE :messages, :offsets IN EXCLUSIVE MODE;

-- A row was copied if it names a later transaction than the one that wrote it. xmin holds the low 32 bits of that one.
CREATE TEMPORARY TABLE copied ON COMMIT DROP AS
SELECT consumer_group, id, written
FROM (
  SELECT NULL::text, transaction_id, xmin FROM :messages
  UNION ALL
  SELECT consumer_group, last_processed_transaction_id, xmin FROM :offsets
) AS one (consumer_group, id, low),
  LATERAL (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) AS here (next),
  LATERAL (SELECT (next - ((next - low::text::bigint) & 4294967295))::text::xid8) AS whole (written)
WHERE id > written;

-- A message is late if it was published after the copy. It then follows all the others, whatever its ID. The numbers
-- begin beyond those of an earlier run, and every position changes, so a subscriber can't save one from before.
CREATE TEMPORARY TABLE renumbered ON COMMIT DROP AS
SELECT transaction_id, "offset", late,
       row_number() OVER (ORDER BY late, transaction_id, "offset") + 1 + greatest(
         (SELECT max("offset") FROM :messages WHERE transaction_id = '0'),
         (SELECT max(offset_acked) FROM :offsets WHERE last_processed_transaction_id = '0'), 0
       ) AS number
FROM (
  SELECT transaction_id, "offset",
         transaction_id >= (SELECT min(written) FROM copied)
           AND transaction_id::text::bigint <= next - ((next - xmin::text::bigint) & 4294967295) AS late
  FROM :messages, (SELECT pg_snapshot_xmax(pg_current_snapshot())::text::bigint) AS here (next)
) AS message
WHERE EXISTS (SELECT FROM copied);

UPDATE :offsets AS reader
SET last_processed_transaction_id = '0', offset_acked = coalesce((
  SELECT min(number) - 1
  FROM renumbered
  WHERE (transaction_id, "offset") > (reader.last_processed_transaction_id, coalesce(reader.offset_acked, 0))
     OR late AND reader.consumer_group IN (SELECT consumer_group FROM copied WHERE consumer_group IS NOT NULL)
), (SELECT max(number) FROM renumbered), 0)
WHERE EXISTS (SELECT FROM copied);

UPDATE :messages AS message
SET transaction_id = '0', "offset" = renumbered.number
FROM renumbered
WHERE (message.transaction_id, message."offset") = (renumbered.transaction_id, renumbered."offset");
COMMIT;
