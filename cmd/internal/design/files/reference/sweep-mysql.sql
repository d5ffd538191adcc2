-- Clean-up: run it every hour, repeating until it deletes nothing.
DELETE FROM idempotency_store
WHERE status <> 'PROCESSING' AND expires_at < utc_timestamp(6)
LIMIT 10000;
