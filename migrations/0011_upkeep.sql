-- Keeps beside a call to a provider what it was meant to move. The new columns have no default: this
-- locks provider_key for a moment, rewrites nothing, and is safe to run online.

-- amount is in minor units of currency, an ISO 4217 code. Both are NULL if the handler has stated none.
ALTER TABLE {{.schema}}.provider_key ADD COLUMN IF NOT EXISTS amount bigint, ADD COLUMN IF NOT EXISTS currency text;

-- These serve programs that cancel delayed messages, which works without them too. Appending delayed
-- messages waits until the migration ends: some seconds for a million of them. Where there are that many,
-- run the two statements before with CREATE INDEX CONCURRENTLY.
CREATE INDEX IF NOT EXISTS outbox_delayed_message ON {{.schema}}.outbox_delayed (message_id);
CREATE INDEX IF NOT EXISTS outbox_delayed_key ON {{.schema}}.outbox_delayed (ordering_key) WHERE ordering_key IS NOT NULL;

-- A delay counts from COMMIT, however long before that its message was written. The statement that
-- writes it passes the delay by a setting, so that it also works without this column. Adding that
-- rewrites nothing.
ALTER TABLE {{.schema}}.outbox_delayed ADD COLUMN IF NOT EXISTS unstarted_seconds float8,
    ALTER unstarted_seconds SET DEFAULT nullif(pg_catalog.current_setting('oncebox_outbox.delay', true), '')::float8;

-- A transaction that can't update the row keeps the time of the append. The row is found by its place:
-- any scan would make serializable transactions conflict.
CREATE OR REPLACE FUNCTION {{.schema}}.start_delay() RETURNS trigger
    LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
BEGIN
    IF NOT current_setting('transaction_read_only')::boolean AND has_schema_privilege(TG_TABLE_SCHEMA, 'USAGE')
        AND has_table_privilege(TG_RELID, 'UPDATE') AND has_table_privilege(TG_RELID, 'SELECT') THEN
        EXECUTE format('UPDATE %1$I.outbox_delayed SET due_at = %1$I.clock() + make_interval(secs => $1), unstarted_seconds = NULL WHERE ctid = $2',
            TG_TABLE_SCHEMA) USING NEW.unstarted_seconds, NEW.ctid;
    END IF;
    RETURN NULL;
END
$$;

DROP TRIGGER IF EXISTS outbox_delayed_starts_at_commit ON {{.schema}}.outbox_delayed;
CREATE CONSTRAINT TRIGGER outbox_delayed_starts_at_commit AFTER INSERT ON {{.schema}}.outbox_delayed
    INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.unstarted_seconds IS NOT NULL) EXECUTE FUNCTION {{.schema}}.start_delay();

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
        EXECUTE pg_catalog.format('GRANT UPDATE, DELETE ON TABLE %s.outbox_delayed TO %s', home, service);
    END LOOP;
END
$$;
