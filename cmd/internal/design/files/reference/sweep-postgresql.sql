-- Clean-up: run it every hour, repeating until it deletes nothing. Concurrent runs don't wait for each other.
DELETE FROM idempotency_store
WHERE (idempotency_key, user_id, action) IN (
    SELECT idempotency_key, user_id, action FROM idempotency_store
    WHERE status <> 'PROCESSING' AND expires_at < now()
    LIMIT 10000 FOR UPDATE SKIP LOCKED
);
