-- Keeps beside a call to a provider what it was meant to move. The new columns have no default: this
-- locks provider_key for a moment, rewrites nothing, and is safe to run online.

-- amount is in minor units of currency, an ISO 4217 code. Both are NULL if the handler has stated none.
ALTER TABLE {{.schema}}.provider_key ADD COLUMN IF NOT EXISTS amount bigint, ADD COLUMN IF NOT EXISTS currency text;

-- These serve programs that cancel delayed messages, which works without them too. Appending delayed
-- messages waits until the migration ends: some seconds for a million of them. Where there are that many,
-- run the two statements before with CREATE INDEX CONCURRENTLY.
CREATE INDEX IF NOT EXISTS outbox_delayed_message ON {{.schema}}.outbox_delayed (message_id);
CREATE INDEX IF NOT EXISTS outbox_delayed_key ON {{.schema}}.outbox_delayed (ordering_key) WHERE ordering_key IS NOT NULL;

-- Services, which are the roles that take claims and delay messages, need no new grants.
SELECT pg_catalog.set_config('oncebox_new.schema', '{{.schema}}', false);
DO $$
DECLARE
    home constant text := pg_catalog.current_setting('oncebox_new.schema');
    service text;
BEGIN
    FOR service IN
        SELECT CASE had.grantee WHEN 0 THEN 'PUBLIC' ELSE had.grantee::regrole::text END
        FROM pg_catalog.pg_class AS class
        CROSS JOIN pg_catalog.aclexplode(class.relacl) AS had
        WHERE class.oid IN ((home || '.inbox')::regclass, (home || '.outbox_delayed')::regclass)
          AND had.privilege_type = 'INSERT' AND had.grantee <> class.relowner
        GROUP BY had.grantee
        HAVING pg_catalog.count(DISTINCT class.oid) = 2
    LOOP
        EXECUTE pg_catalog.format('GRANT DELETE ON TABLE %s.outbox_delayed TO %s', home, service);
    END LOOP;
END
$$;
