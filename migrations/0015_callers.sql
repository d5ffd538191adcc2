-- Lets one leased call at a time run for an entity, and lets a new database name its own namespace.
-- The new column has no default: it locks inbox_version for a moment, rewrites nothing, and is safe to run online.

-- The first consumer of a database takes the identity of its outbox as its namespace. The roles that register consumers need no new grants.
SELECT pg_catalog.set_config('oncebox_new.schema', '{{.schema}}', false);
DO $$
DECLARE
    home constant text := pg_catalog.current_setting('oncebox_new.schema');
    registrar text;
BEGIN
    FOR registrar IN
        SELECT DISTINCT CASE had.grantee WHEN 0 THEN 'PUBLIC' ELSE had.grantee::regrole::text END
        FROM pg_catalog.pg_class AS class
        CROSS JOIN pg_catalog.aclexplode(class.relacl) AS had
        WHERE class.oid = (home || '.consumer')::regclass AND had.privilege_type = 'INSERT' AND had.grantee <> class.relowner
    LOOP
        EXECUTE pg_catalog.format('GRANT SELECT ON TABLE %s.outbox_origin TO %s', home, registrar);
    END LOOP;
END
$$;

-- caller names the lease that has last called a provider for the entity.
ALTER TABLE {{.schema}}.inbox_version ADD COLUMN IF NOT EXISTS caller text;
