-- The contracts of consumers, stale messages, and room for many deferred messages in one lane. Creates new
-- tables, and an index that keeps deferring waiting while it is built: it is safe to run online.

-- What each consumer of a service relies on, as JSON. Rows are never swept. A contract is stored before
-- its consumer is registered, so it goes by name.
CREATE TABLE IF NOT EXISTS {{.schema}}.consumer_contract (
    revision bigint NOT NULL,
    name     text   NOT NULL,
    terms    bytea  NOT NULL,
    CONSTRAINT consumer_contract_once PRIMARY KEY (name)
);

-- The stale messages that an entity has had while its version was applied. version is that of the latest.
-- A row says nothing once inbox_version has another version, and the next stale message starts it again.
CREATE TABLE IF NOT EXISTS {{.schema}}.inbox_stale (
    first_at timestamptz NOT NULL DEFAULT {{.schema}}.clock(),
    last_at  timestamptz NOT NULL DEFAULT {{.schema}}.clock(),
    applied  bigint      NOT NULL,
    version  bigint      NOT NULL,
    messages bigint      NOT NULL DEFAULT 1,
    consumer smallint    NOT NULL,
    entity   uuid        NOT NULL,
    CONSTRAINT inbox_stale_once PRIMARY KEY (entity)
);

-- Serves operators and monitoring.
CREATE INDEX IF NOT EXISTS inbox_stale_latest ON {{.schema}}.inbox_stale (last_at, messages);

-- Serves counting, which leaves out the messages that no handler takes.
CREATE INDEX IF NOT EXISTS inbox_deferred_claimed ON {{.schema}}.inbox_deferred (consumer, claim_id) WHERE claim_id IS NOT NULL;

-- Serves processes of earlier releases: one long lane would make each of their claims read the whole table.
ALTER TABLE {{.schema}}.inbox_deferred ALTER lane SET (n_distinct = -1);

-- Roles keep working without new grants: each gets what goes with its rights on dead_letter.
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
            ('SELECT', 'SELECT', 'consumer_contract'), ('INSERT', 'INSERT, UPDATE', 'consumer_contract'),
            ('SELECT', 'SELECT', 'inbox_stale'), ('INSERT', 'INSERT, UPDATE', 'inbox_stale'), ('DELETE', 'DELETE', 'inbox_stale'),
            ('SELECT', 'SELECT', 'inbox_version'), ('DELETE', 'DELETE', 'inbox_version')
        ) AS new (goes_with, privileges, name) ON new.goes_with = had.privilege_type
        WHERE class.oid = (home || '.dead_letter')::regclass AND had.grantee <> class.relowner
    LOOP
        EXECUTE pg_catalog.format('GRANT %s ON TABLE %s.%I TO %s', one.privileges, home, one.name, one.grantee);
    END LOOP;
END
$$;
