-- Deferred messages, the versions of entities, and runs that may have killed their process. Creates new
-- tables, and an index that keeps operators' changes waiting while it is built: it is safe to run online.
-- Only consumers that defer or have a Version need it.

-- Messages that wait for a retry, or behind one of their ordering key, whole. Each is the only copy.
-- lane is a digest of consumer, topic and ordering key; source is one of consumer and topic. Only the
-- first row of a lane has due. While a process runs it, lease is set, and due is when it may be taken
-- again. A row with letter holds its lane for that dead letter, and is not due. stamp is set while the
-- message may still be one whose claim was swept. Text is kept as in dead_letter. The table is not
-- analyzed or shortened while it is small: a plan that reads it as a whole would be kept while it grows.
CREATE TABLE IF NOT EXISTS {{.schema}}.inbox_deferred (
    n          bigint      NOT NULL GENERATED ALWAYS AS IDENTITY,
    at         timestamptz NOT NULL DEFAULT {{.schema}}.clock(),
    due        timestamptz,
    stamp      timestamptz,
    consumer   smallint    NOT NULL,
    redriven   boolean     NOT NULL DEFAULT false,
    id         uuid        NOT NULL,
    lane       uuid        NOT NULL,
    source     uuid        NOT NULL,
    claim_id   uuid,
    lease      uuid,
    letter     uuid,
    place      bytea,
    broker     text        NOT NULL,
    topic      text        NOT NULL,
    message_id text        NOT NULL,
    metadata   jsonb       NOT NULL,
    payload    bytea       NOT NULL,
    CONSTRAINT inbox_deferred_once PRIMARY KEY (id)
) WITH (autovacuum_analyze_threshold = 10000, autovacuum_vacuum_threshold = 10000, autovacuum_vacuum_insert_threshold = 10000, vacuum_truncate = false);

-- Serves each claim of a consumer that defers, and keeps the order.
CREATE INDEX IF NOT EXISTS inbox_deferred_lane ON {{.schema}}.inbox_deferred (lane, n);
-- Serves retries.
CREATE INDEX IF NOT EXISTS inbox_deferred_due ON {{.schema}}.inbox_deferred (source, due) WHERE due IS NOT NULL;
-- Serves redrives and drops.
CREATE INDEX IF NOT EXISTS inbox_deferred_letter ON {{.schema}}.inbox_deferred (letter) WHERE letter IS NOT NULL;
-- Serves the sweeper, which keeps the claims of deferred messages.
CREATE INDEX IF NOT EXISTS inbox_deferred_claim ON {{.schema}}.inbox_deferred (claim_id);
-- Serves counting.
CREATE INDEX IF NOT EXISTS inbox_deferred_consumer ON {{.schema}}.inbox_deferred (consumer);

-- When a process last looked after the deferred messages of a source. A redrive goes through
-- inbox_deferred while that goes on.
CREATE TABLE IF NOT EXISTS {{.schema}}.inbox_retrier (
    at       timestamptz NOT NULL DEFAULT {{.schema}}.clock(),
    consumer smallint    NOT NULL,
    source   uuid        NOT NULL,
    topic    text        NOT NULL,
    CONSTRAINT inbox_retrier_once PRIMARY KEY (source)
);

-- The latest version that a consumer has applied to an entity. entity is a digest of both. Rows are
-- never swept: an old event may come at any time.
CREATE TABLE IF NOT EXISTS {{.schema}}.inbox_version (
    version  bigint   NOT NULL,
    consumer smallint NOT NULL,
    entity   uuid     NOT NULL,
    CONSTRAINT inbox_version_once PRIMARY KEY (entity)
) WITH (autovacuum_analyze_threshold = 10000, fillfactor = 90);

-- Runs of redelivered messages, from before their handler starts until it has returned. A row that is
-- left shows that the process has died meanwhile; deaths counts how often that was found.
CREATE TABLE IF NOT EXISTS {{.schema}}.inbox_run (
    at       timestamptz NOT NULL DEFAULT {{.schema}}.clock(),
    deaths   integer     NOT NULL DEFAULT 0,
    consumer smallint    NOT NULL,
    running  boolean     NOT NULL DEFAULT true,
    claim_id uuid        NOT NULL,
    CONSTRAINT inbox_run_once PRIMARY KEY (claim_id)
);

-- Roles keep working without new grants: each gets what goes with its rights on dead_letter. The setting
-- takes the schema's name into the block, which it could otherwise end.
SELECT pg_catalog.set_config('oncebox_new.schema', '{{.schema}}', false);
DO $$
DECLARE
    home constant text := pg_catalog.current_setting('oncebox_new.schema');
    one record;
BEGIN
    FOR one IN
        SELECT new.privileges, new.name,
               CASE had.grantee WHEN 0 THEN 'PUBLIC' ELSE had.grantee::regrole::text END AS grantee
        FROM pg_catalog.pg_class AS class
        CROSS JOIN pg_catalog.aclexplode(class.relacl) AS had
        JOIN (VALUES
            ('SELECT', 'SELECT', 'inbox_deferred'), ('SELECT', 'SELECT', 'inbox_retrier'),
            ('SELECT', 'SELECT', 'inbox_version'), ('SELECT', 'SELECT', 'inbox_run'),
            ('INSERT', 'INSERT, UPDATE, DELETE', 'inbox_deferred'), ('INSERT', 'INSERT, UPDATE', 'inbox_retrier'),
            ('INSERT', 'INSERT, UPDATE', 'inbox_version'), ('INSERT', 'INSERT, UPDATE, DELETE', 'inbox_run'),
            ('INSERT', 'SELECT', 'claim_audit'),
            ('DELETE', 'INSERT, UPDATE, DELETE', 'inbox_deferred')
        ) AS new (goes_with, privileges, name) ON new.goes_with = had.privilege_type
        WHERE class.oid = (home || '.dead_letter')::regclass AND had.grantee <> class.relowner
        UNION ALL -- a sweeper
        SELECT 'DELETE', 'inbox_run', CASE had.grantee WHEN 0 THEN 'PUBLIC' ELSE had.grantee::regrole::text END
        FROM pg_catalog.pg_class AS class
        CROSS JOIN pg_catalog.aclexplode(class.relacl) AS had
        WHERE class.oid = (home || '.report')::regclass AND had.privilege_type = 'DELETE' AND had.grantee <> class.relowner
    LOOP
        EXECUTE pg_catalog.format('GRANT %s ON TABLE %s.%I TO %s', one.privileges, home, one.name, one.grantee);
    END LOOP;
END
$$;

-- Serves consumers, which don't store again what an operator has dropped.
CREATE INDEX IF NOT EXISTS claim_audit_dropped ON {{.schema}}.claim_audit (letter) WHERE verb = 'drop';
