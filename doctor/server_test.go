package doctor

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

// database is the name of the test's database, quoted; it is the schema's.
func (b *bed) database() string { return pgx.Identifier{b.db.Schema}.Sanitize() }

func TestDoctor_FindsHowTheServerIsSet(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		plant         func(b *bed)
		rule, subject string
	}{
		"autovacuum of a table": {func(b *bed) {
			b.exec(`ALTER TABLE ` + b.table("inbox") + ` SET (autovacuum_enabled = off)`)
		}, "autovacuum-off", "inbox"},
		"numbers as keys": {func(b *bed) {
			b.exec(`CREATE TABLE public.invoice (number bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, id uuid UNIQUE DEFAULT gen_random_uuid(), order_id text)`)
			b.exec(`INSERT INTO public.invoice (order_id) VALUES ('1')`)
			b.count(func() bool { return len(b.ownFindings()) > 0 })
		}, "no-business-constraint", ""},
		"many random keys": {func(b *bed) {
			b.report("billing", nil)
			b.exec(`UPDATE pg_class SET reltuples = 3e7 WHERE oid = $1::regclass`, b.table("inbox"))
		}, "random-keys", "inbox"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			c.plant(b)
			b.finds(c.rule, c.subject)
		})
	}
}

func TestDoctor_FindsAServerThatNewConnectionsWouldWaitFor(t *testing.T) {
	t.Parallel()
	b := setup(t)
	severalServers := func(config *pgxpool.Config) {
		same := &pgconn.FallbackConfig{Host: config.ConnConfig.Host, Port: config.ConnConfig.Port}
		config.ConnConfig.Fallbacks = []*pgconn.FallbackConfig{same, {Host: "/replica", Port: 5432}}
	}
	found := b.ownFindings(severalServers)
	require.Len(t, found, 1)
	require.Equal(t, "connect-timeout-missing", found[0].Rule)
	require.Contains(t, found[0].Found, "2 servers")
	require.Empty(t, b.ownFindings(severalServers, func(config *pgxpool.Config) { config.ConnConfig.ConnectTimeout = time.Minute }))
}

func TestDoctor_FindsWhatIsNotDurable(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.exec(`ALTER DATABASE ` + b.database() + ` SET synchronous_commit = off`)
	var expected []string                                        // the store overrides that setting
	for _, name := range []string{"fsync", "full_page_writes"} { // the server of the tests may have them off
		var value string
		require.NoError(t, b.db.Pool.QueryRow(t.Context(), `SELECT current_setting($1)`, name).Scan(&value))
		if value == "off" {
			expected = append(expected, name)
		}
	}
	require.ElementsMatch(t, expected, subjects(b.examine(), "not-durable"))
}

func subjects(findings []Finding, rule string) (subjects []string) {
	for _, one := range findings {
		if one.Rule == rule {
			subjects = append(subjects, one.Subject)
		}
	}
	return subjects
}

// count waits for the server's statistics, which a session hands in when it ends.
func (b *bed) count(seen func() bool) {
	b.Helper()
	b.db.Pool.Reset()
	require.Eventually(b, seen, time.Minute, 50*time.Millisecond)
}

func TestDoctor_FindsDeadRows(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.exec(`ALTER TABLE ` + b.table("inbox") + ` SET (autovacuum_enabled = off)`) // it would be faster at times
	b.exec(`INSERT INTO ` + b.table("inbox") + ` (consumer, claim_id) SELECT 1, gen_random_uuid() FROM generate_series(1, 110000)`)
	b.exec(`BEGIN; DELETE FROM ` + b.table("inbox") + `; COMMIT`)
	b.count(func() bool { return len(subjects(b.examine(), "dead-rows")) == 1 })
}

func TestDoctor_FindsTransactionsThatStayOpen(t *testing.T) {
	t.Parallel()
	b := setup(t)
	tx, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(t.Context()) }()
	var pid int
	require.NoError(t, tx.QueryRow(t.Context(), `SELECT pg_backend_pid() /* secret */`).Scan(&pid))
	b.later(2 * time.Hour)

	found := b.ownFindings()
	require.Len(t, found, 2)
	for i, rule := range []string{"long-transaction", "idle-transaction"} {
		require.Equal(t, rule, found[i].Rule)
		require.Equal(t, "pid "+strconv.Itoa(pid)+" ("+b.db.Schema[:min(32, len(b.db.Schema))]+")", found[i].Subject)
		require.NotContains(t, found[i].Found, "secret")
	}
	b.exec(`ALTER DATABASE ` + b.database() + ` SET idle_in_transaction_session_timeout = '1min'`)
	require.Len(t, b.ownFindings(), 1, "the server ends those that are idle")
}

func TestDoctor_SeesSlotsThatNobodyReads(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.exec(`SELECT pg_create_physical_replication_slot($1, true)`, b.db.Schema)
	defer b.exec(`SELECT pg_drop_replication_slot($1)`, b.db.Schema)
	facts := b.facts()
	for i := range facts.server.Slots {
		facts.server.Slots[i].Kept += 2 << 30
	}
	require.Contains(t, subjects(Diagnose(facts), "replication-slot"), b.db.Schema)
}

// role makes a role with a privilege on the store's tables. The server has it until drop is called.
func (b *bed) role(privilege string) (name string, drop func()) {
	b.Helper()
	name = b.db.Schema + "_" + strings.ToLower(strings.ReplaceAll(privilege, ", ", "_"))
	role := pgx.Identifier{name}.Sanitize()
	b.exec(`CREATE ROLE ` + role)
	b.exec(`GRANT USAGE ON SCHEMA ` + b.database() + ` TO ` + role)
	b.exec(`GRANT ` + privilege + ` ON ALL TABLES IN SCHEMA ` + b.database() + ` TO ` + role)
	return name, func() { b.exec(`DROP OWNED BY ` + role + `; DROP ROLE ` + role) }
}

func TestDoctor_ARoleThatMayOnlyReadIsEnough(t *testing.T) {
	t.Parallel()
	b := setup(t)
	role, drop := b.role("SELECT")
	defer drop()
	b.exec(`GRANT SELECT ON ALL SEQUENCES IN SCHEMA ` + b.database() + ` TO ` + role)
	asReader := func(config *pgxpool.Config) { config.ConnConfig.RuntimeParams["role"] = role }

	found := b.ownFindings(asReader)
	require.Len(t, found, 1)
	require.Equal(t, "blind", found[0].Rule)
	b.exec(`GRANT pg_read_all_stats TO ` + role)
	require.Empty(t, b.ownFindings(asReader))
}

func TestDoctor_RolesThatLackRightsAreNamedWithWhatGrantsThem(t *testing.T) {
	t.Parallel()
	b := setup(t)
	role, drop := b.role("SELECT, INSERT, UPDATE, DELETE")
	defer drop()
	require.Empty(t, b.ownFindings(), "nobody can log in as it")
	b.exec(`ALTER ROLE ` + pgx.Identifier{role}.Sanitize() + ` LOGIN`)
	found := b.ownFindings()
	require.Len(t, found, 1)
	require.Equal(t, "grants-missing", found[0].Rule)
	require.Equal(t, "role "+role, found[0].Subject)
	require.Contains(t, found[0].Found, "USAGE, SELECT on outbox_id")
	require.NotContains(t, found[0].Found, "TRUNCATE", "who may delete may empty")
	b.exec(`DROP FUNCTION ` + b.database() + `.empty_table`)
	require.Contains(t, b.ownFindings()[0].Found, "TRUNCATE on outbox_slot_0 and 63 like it")
	require.Contains(t, found[0].Found, "--for service,relay,sweeper")

	grants, err := postgres.Grants(b.db.Schema, role)
	require.NoError(t, err)
	b.exec(strings.Join(grants, "\n"))
	require.Empty(t, b.ownFindings())
}

func TestDoctor_FindsReplicasForWhichNoCommitWaits(t *testing.T) {
	t.Parallel()
	primary, err := embedpg.Start(t.Context(), embedpg.Config{Own: true, Settings: map[string]string{"synchronous_commit": "on"}})
	require.NoError(t, err)
	defer primary.Stop()
	pool, err := pgxpool.New(t.Context(), primary.DSN)
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, pool.AcquireFunc(t.Context(), func(conn *pgxpool.Conn) error { return migrations.Up(t.Context(), conn.Conn(), migrations.Options{}) }))
	st, err := postgres.New(pool, postgres.Config{})
	require.NoError(t, err)
	b := &bed{t, &pgtest.DB{DSN: primary.DSN, Schema: "oncebox", Pool: pool}, st}
	isFound := func() bool {
		return slices.ContainsFunc(b.examine(), func(one Finding) bool { return one.Rule == "asynchronous-replicas" })
	}
	require.False(t, isFound(), "it has no replica")
	replica, err := primary.Replica(t.Context(), embedpg.Config{})
	require.NoError(t, err)
	defer replica.Stop()
	await.True(t, time.Minute, 100*time.Millisecond, isFound, "the replica is found")
	b.exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`)
	b.exec(`SELECT pg_reload_conf()`)
	await.True(t, time.Minute, 100*time.Millisecond, func() bool { return !isFound() }, "it is synchronous")
}
