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

-- Columns with content get no statistics: pg_stats would keep samples of them after their rows are erased.
-- Giving a column its own type again discards the samples that are there. That locks its table until the
-- migration ends, and rewrites no rows. It builds the indexes on dead_letter.topic and saga_log.who anew,
-- which takes some seconds for a million rows. Checks that hold for all rows are not verified again.
SELECT pg_catalog.set_config('oncebox_new.schema', '{{.schema}}', false);
DO $$
DECLARE
    home constant text := pg_catalog.current_setting('oncebox_new.schema');
    one record;
    part regclass;
    changes text;
    checks text;
    retypings text[];
BEGIN
    FOR one IN
        SELECT name, pg_catalog.string_to_array(columns, ' ') AS columns FROM (VALUES
            ('claim_audit', 'who why'), ('idempotency_audit', 'who why'), ('outbox_audit', 'who why message_id topic detail'),
            ('report', 'settings link'), ('inbox_retrier', 'topic'),
            ('dead_letter', 'reason topic message_id metadata payload'),
            ('inbox_deferred', 'topic message_id metadata payload'),
            ('saga_log', 'reason who why'), ('saga', 'last_error scope saga_key data'),
            ('idempotency_scope', 'scope'), ('provider_key', 'step operation provider_key reference'),
            ('idempotency_store', 'scope idempotency_key last_error response_header response_body'),
            ('outbox_parked', 'message_id topic ordering_key last_error headers payload'),
            ('outbox_delayed', 'message_id topic ordering_key headers payload'),
            ('outbox', 'message_id topic ordering_key headers payload')
        ) AS content (name, columns)
    LOOP
        part := (home || '.' || one.name)::regclass;
        SELECT pg_catalog.string_agg(pg_catalog.format('ALTER %I SET STATISTICS 0', name), ', ') INTO changes
        FROM pg_catalog.unnest(one.columns) AS name;
        EXECUTE pg_catalog.format('ALTER TABLE %s %s', part, changes); -- waits for a running ANALYZE

        SELECT pg_catalog.array_agg(pg_catalog.format('ALTER %I TYPE %s', attname, atttypid::regtype)) INTO retypings
        FROM pg_catalog.pg_attribute AS own
        WHERE attrelid = part AND attname = ANY (one.columns) AND attname IN (
            SELECT attname FROM pg_catalog.pg_stats
            WHERE schemaname = (pg_catalog.parse_ident(home))[1]
              AND (tablename = one.name OR one.name = 'outbox' AND tablename ~ '^outbox_slot_')
              AND (most_common_vals IS NOT NULL OR histogram_bounds IS NOT NULL));
        CONTINUE WHEN retypings IS NULL;

        SELECT pg_catalog.format('DROP CONSTRAINT %1$I, ADD CONSTRAINT %1$I %2$s NOT VALID', conname, pg_catalog.pg_get_constraintdef(oid)) INTO checks
        FROM pg_catalog.pg_constraint
        WHERE conrelid = part AND conname IN ('saga_key_fits', 'idempotency_store_key_fits') AND convalidated;
        IF checks IS NOT NULL THEN
            EXECUTE pg_catalog.format('ALTER TABLE %s %s', part, checks);
        END IF;
        FOREACH changes IN ARRAY retypings LOOP
            BEGIN
                EXECUTE pg_catalog.format('ALTER TABLE %s %s', part, changes);
            EXCEPTION WHEN feature_not_supported THEN -- a view, trigger or publication of yours names the column
                RAISE WARNING 'pg_stats keeps samples of a column until you run ALTER TABLE % %: %', part, changes, SQLERRM;
            END;
        END LOOP;
    END LOOP;
    FOR one IN -- an expression in an index has statistics of its own
        SELECT indexrelid::regclass AS name, attnum
        FROM pg_catalog.pg_index JOIN pg_catalog.pg_attribute ON attrelid = indexrelid AND indkey[attnum - 1] = 0
        WHERE indrelid = (home || '.dead_letter')::regclass
    LOOP
        EXECUTE pg_catalog.format('ALTER INDEX %s ALTER COLUMN %s SET STATISTICS 0', one.name, one.attnum);
    END LOOP;
END
$$;
