-- Lets a message take its place in the outbox when its transaction commits, however long before that it was written.
-- Creates a table and a function only: it locks nothing that is in use, and is safe to run online.

-- Messages on their way into the outbox. No row outlives its transaction, so the table needs no log.
CREATE UNLOGGED TABLE IF NOT EXISTS {{.schema}}.outbox_staged (
    bucket       smallint NOT NULL,
    message_id   text     NOT NULL,
    topic        text     NOT NULL,
    ordering_key text,
    headers      jsonb    NOT NULL,
    payload      bytea    NOT NULL,
    deferred_at  timestamptz -- the start of the statement that has last fired its trigger ahead of COMMIT
) WITH (vacuum_truncate = off, toast.vacuum_truncate = off);

ALTER TABLE {{.schema}}.outbox_staged ALTER message_id SET STATISTICS 0, ALTER topic SET STATISTICS 0, ALTER ordering_key SET STATISTICS 0,
    ALTER headers SET STATISTICS 0, ALTER payload SET STATISTICS 0;

-- The function runs with its owner's rights, since a transaction may have taken another role by its end. The row is found by its
-- place: any scan would make serializable transactions conflict.
--
-- Invariant: the transaction has its ID before the message's is drawn, since it has written the staged row.
CREATE OR REPLACE FUNCTION {{.schema}}.enter_outbox() RETURNS trigger
    LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET enable_seqscan = off AS $$
DECLARE
    drawn bigint;
BEGIN
    -- The schema may have been renamed. Its tables are found by the path, so that the statements keep their plans.
    PERFORM set_config('search_path', 'pg_catalog, ' || quote_ident(TG_TABLE_SCHEMA) || ', pg_temp', true);
    -- SET CONSTRAINTS ALL IMMEDIATE fires the trigger early, in that statement or in a later INSERT. The update then queues it again.
    -- That happens once in a statement, since the statement may also be the one that commits.
    IF NEW.deferred_at IS DISTINCT FROM statement_timestamp() AND current_query() ~* 'constraints\s+all|into\s.*\.outbox_staged' THEN
        SET CONSTRAINTS outbox_staged_enters_at_commit DEFERRED;
        UPDATE outbox_staged SET deferred_at = statement_timestamp() WHERE ctid = NEW.ctid;
        RETURN NULL;
    END IF;
    drawn := nextval('outbox_id');
    INSERT INTO outbox (id, slot, bucket, message_id, topic, ordering_key, headers, payload)
    VALUES (drawn, (drawn >> 20) & 63, NEW.bucket, NEW.message_id, NEW.topic, NEW.ordering_key, NEW.headers, NEW.payload);
    DELETE FROM outbox_staged WHERE ctid = NEW.ctid;
    RETURN NULL;
END
$$;

REVOKE ALL ON FUNCTION {{.schema}}.enter_outbox() FROM PUBLIC;

DROP TRIGGER IF EXISTS outbox_staged_enters_at_commit ON {{.schema}}.outbox_staged;
CREATE CONSTRAINT TRIGGER outbox_staged_enters_at_commit AFTER INSERT OR UPDATE ON {{.schema}}.outbox_staged
    INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION {{.schema}}.enter_outbox();

-- Under session_replication_role = replica, as in a bulk load, the message would otherwise stay staged.
ALTER TABLE {{.schema}}.outbox_staged ENABLE ALWAYS TRIGGER outbox_staged_enters_at_commit;

-- The roles that may append need no new grants.
SELECT pg_catalog.set_config('oncebox_new.schema', '{{.schema}}', false);
DO $$
DECLARE
    home constant text := pg_catalog.current_setting('oncebox_new.schema');
    appender text;
BEGIN
    FOR appender IN
        SELECT DISTINCT CASE had.grantee WHEN 0 THEN 'PUBLIC' ELSE had.grantee::regrole::text END
        FROM pg_catalog.pg_class AS class
        CROSS JOIN pg_catalog.aclexplode(class.relacl) AS had
        WHERE class.oid = (home || '.outbox')::regclass AND had.privilege_type = 'INSERT' AND had.grantee <> class.relowner
    LOOP
        EXECUTE pg_catalog.format('GRANT INSERT ON TABLE %s.outbox_staged TO %s', home, appender);
    END LOOP;
END
$$;
