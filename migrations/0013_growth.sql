-- Indexes that keep dead outbox messages apart from those that are retried. Everything works without them, and
-- is slower where many are dead. Parking waits while they are built: it is safe to run online.

-- Serves relays, which look for what is due, and counting.
CREATE INDEX IF NOT EXISTS outbox_parked_retried ON {{.schema}}.outbox_parked (bucket, ordering_key) WHERE NOT released AND dead_at IS NULL;

-- Serves operators, and counting.
CREATE INDEX IF NOT EXISTS outbox_parked_dead ON {{.schema}}.outbox_parked (id) WHERE dead_at IS NOT NULL;
