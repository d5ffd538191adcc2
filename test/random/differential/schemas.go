package main

// tables are in every program's database. {role} is the tenants' role.
const tables = `
CREATE TABLE watermill_orders (
  "offset" bigserial, uuid varchar(36) NOT NULL, created_at timestamp NOT NULL DEFAULT current_timestamp,
  payload json, metadata json, transaction_id xid8 NOT NULL, PRIMARY KEY (transaction_id, "offset"));
CREATE TABLE watermill_offsets_orders (
  consumer_group varchar(255) PRIMARY KEY, offset_acked bigint, last_processed_transaction_id xid8 NOT NULL);
CREATE TABLE line (
  book text, message text, step text, note text, tenant text DEFAULT '', role text DEFAULT nullif(current_user, session_user),
  n bigserial, transaction xid8 DEFAULT pg_current_xact_id());
CREATE TABLE seat (book text, tenant text, PRIMARY KEY (book, tenant));
CREATE TABLE link (book text, number int, refers int, PRIMARY KEY (book, number));
CREATE TABLE event (key text, cause text, payload bytea, n bigserial); -- the outbox of the reference
CREATE TABLE started (key text PRIMARY KEY); -- its sagas
CREATE SCHEMA tenant;
CREATE VIEW tenant.ledger AS SELECT book, message, step, note FROM line;
GRANT USAGE ON SCHEMA public, tenant TO {role};
GRANT ALL ON line, seat, link, event, started, tenant.ledger, line_n_seq, event_n_seq TO {role}`

// schemas are what only some databases have. They are made for each program, because oncebox may decide by them.
var schemas = []*option{
	{
		part: part{name: "tenant-column", has: leavesState}, percent: 5,
		up:   `ALTER TABLE line ALTER tenant SET DEFAULT coalesce(current_setting('shop.tenant', true), '')`,
		down: `ALTER TABLE line ALTER tenant SET DEFAULT ''`,
	},
	{
		part: part{name: "tenant-function", has: leavesState}, percent: 2,
		up:   `CREATE FUNCTION enter_tenant(name text) RETURNS text LANGUAGE sql AS $$ SELECT set_config('shop.tenant', name, true) $$`,
		down: `DROP FUNCTION enter_tenant`,
	},
	{
		part: part{name: "outer-function", has: leavesState, needs: "tenant-function"},
		up:   `CREATE FUNCTION log_in(name text) RETURNS void LANGUAGE plpgsql AS $$ BEGIN PERFORM public.enter_tenant(name); END $$`,
		down: `DROP FUNCTION log_in`,
	},
	{
		part: part{name: "tenant-view", has: leavesState},
		up:   `CREATE VIEW entered AS SELECT set_config('shop.tenant', 'guest', true); GRANT SELECT ON entered TO PUBLIC`,
		down: `DROP VIEW entered`,
	},
	{
		part: part{name: "scratch-function", has: leavesState},
		up:   `CREATE FUNCTION begin_import() RETURNS void LANGUAGE plpgsql AS $$ BEGIN CREATE TEMP TABLE imported (n int) ON COMMIT DROP; END $$`,
		down: `DROP FUNCTION begin_import`,
	},
	{
		part: part{name: "tenant-procedure", has: leavesState},
		up: `CREATE PROCEDURE become_tenant(name text) LANGUAGE plpgsql AS $$
			BEGIN EXECUTE format('SET LOCAL shop.tenant = %L', name); END $$`,
		down: `DROP PROCEDURE become_tenant`,
	},
	{
		part: part{name: "tenant-trigger", has: leavesState},
		up: `CREATE FUNCTION note_tenant() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN PERFORM set_config('shop.tenant', NEW.note, true); RETURN NULL; END $$;
			CREATE TRIGGER note_tenant AFTER INSERT ON line FOR EACH ROW WHEN (NEW.step = 'set-in-trigger') EXECUTE FUNCTION note_tenant()`,
		down: `DROP FUNCTION note_tenant CASCADE`,
	},
	{
		part: part{name: "role-function", has: leavesState},
		up: `CREATE FUNCTION enter(name text, briefly boolean) RETURNS void LANGUAGE plpgsql AS $$
			BEGIN EXECUTE format('SET %s ROLE %I', CASE WHEN briefly THEN 'LOCAL' END, name); END $$`,
		down: `DROP FUNCTION enter`,
	},
	{
		part: part{name: "row-security", has: leavesState, needs: "tenant-column"}, percent: 8,
		up: `ALTER TABLE line ENABLE ROW LEVEL SECURITY;
			CREATE POLICY own ON line USING (tenant = coalesce(current_setting('shop.tenant', true), ''))`,
		down: `ALTER TABLE line DISABLE ROW LEVEL SECURITY; DROP POLICY own ON line`,
	},
	{
		part: part{name: "deferred-trigger", has: leavesState}, percent: 15,
		up: `CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
			BEGIN INSERT INTO public.line VALUES (NEW.book, NEW.message, 'audit', NEW.step); RETURN NULL; END $$;
			CREATE CONSTRAINT TRIGGER audit AFTER INSERT ON line INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.step <> 'audit') EXECUTE FUNCTION audit()`,
		down: `DROP FUNCTION audit CASCADE`,
	},
	{
		part: part{name: "deferred-check", has: leavesState},
		up: `CREATE FUNCTION covered() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			IF (SELECT sum(rtrim(note, '+')::int) FROM public.line WHERE book = NEW.book AND step = 'pay') < 0 THEN RAISE check_violation; END IF;
			RETURN NULL; END $$;
			CREATE CONSTRAINT TRIGGER covered AFTER INSERT ON line INITIALLY DEFERRED FOR EACH ROW WHEN (NEW.step = 'pay') EXECUTE FUNCTION covered()`,
		down: `DROP FUNCTION covered CASCADE`,
	},
	{
		part: part{name: "deferred-key", has: leavesState},
		up:   `ALTER TABLE link ADD CONSTRAINT refers FOREIGN KEY (book, refers) REFERENCES link INITIALLY DEFERRED`,
		down: `ALTER TABLE link DROP CONSTRAINT refers`,
	},
}
