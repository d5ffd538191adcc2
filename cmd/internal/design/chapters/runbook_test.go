package chapters_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/files"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// headings are the anchors of a section.
func headings(section document.Section) (found []string) {
	for _, block := range section.Blocks {
		if heading, is := block.(document.Heading); is {
			found = append(found, heading.ID)
		}
	}
	return found
}

func TestRunbook_HasWhatCanHappenInThisSystem(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		actions []string
		happens string
	}{
		"Saga":           {[]string{"checkout"}, "stuck parked relay-behind partitions"},
		"Payments":       {[]string{"payments"}, "stuck unknown-end divergence split-brain dead-letters relay-behind partitions"},
		"Request":        {[]string{"orders"}, "stuck unknown-end split-brain flooding relay-behind partitions"},
		"Transactional":  {[]string{"billing"}, "stuck dead-letters relay-behind partitions"},
		"OnlyWhatIsBare": {[]string{"POST /gifts"}, "stuck unknown-end divergence split-brain flooding relay-behind partitions"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			written := shop(func(f *design.Facts) {
				var left []design.Action
				for _, name := range one.actions {
					left = append(left, *action(t, f, name))
				}
				f.Actions = left
			})
			require.Equal(t, strings.Fields(one.happens), headings(section(t, written, "runbook")))
		})
	}
}

// over is followed by what one can see.
var over = regexp.MustCompile(`Resolved when \S+ \S+`)

func TestRunbook_EachEntrySaysWhenItIsOver(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*design.Facts){
		"Here": nil, "Elsewhere": func(f *design.Facts) { f.Language = known("Java") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			written := shop(change)
			require.Equal(t, len(headings(section(t, written, "runbook"))), len(over.FindAllString(read(t, written, "runbook"), -1)))
		})
	}
}

func TestRunbook_StatementsRunOnPostgres(t *testing.T) {
	t.Parallel()
	conn, err := pgx.Connect(t.Context(), pgtest.Empty(t))
	require.NoError(t, err)
	defer conn.Close(t.Context())
	run := func(all []string) {
		t.Helper()
		require.NotEmpty(t, all)
		for _, one := range all {
			_, err := conn.Exec(t.Context(), one)
			require.NoError(t, err, one)
		}
	}
	run(code(section(t, shop(func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "billing")} }), "runbook"), "sql"))

	java := shop(func(f *design.Facts) {
		f.Language = known("Java")
		action(t, f, "payments").Name = "it's a payment"
	})
	run([]string{files.Reference(design.Plan{})})
	_, err = conn.Exec(t.Context(), `INSERT INTO idempotency_store
		(action, user_id, idempotency_key, fingerprint, status, lock_version, locked_until, completed_at, expires_at) VALUES
		('it''s a payment', 'ada', 'order-61', '', 'PROCESSING', 3, now() - interval '1 minute', NULL, now() + interval '1 day'),
		('it''s a payment', 'ada', 'order-60', '', 'COMPLETED', 1, NULL, now(), now() - interval '1 day')`)
	require.NoError(t, err)
	run(code(section(t, java, "runbook"), "sql"))
	var key, status string
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT idempotency_key, status FROM idempotency_store`).Scan(&key, &status), "what had expired is gone")
	require.Equal(t, "order-61 COMPLETED", key+" "+status)
}

func TestRunbook_StatementsFitOtherDatabases(t *testing.T) {
	t.Parallel()
	written := shop(func(f *design.Facts) { f.Language, f.Database = known("Java"), known("MySQL") })
	for _, one := range code(section(t, written, "runbook"), "sql") {
		require.NotContains(t, one, "now()", "times are in UTC there")
		require.NotContains(t, one, "SKIP LOCKED", "a subquery with LIMIT is refused there")
	}
}

func TestRunbook_NamesWhatTheDatabaseKnows(t *testing.T) {
	t.Parallel()
	commands := strings.Join(code(section(t, shop(func(f *design.Facts) {
		saga, one := action(t, f, "checkout"), action(t, f, "payments")
		saga.Name, saga.Registered = "shop/checkout", "checkout"
		one.Name, one.Registered = "shop/payments", "it's $HOME"
	}), "runbook"), "sh"), "\n")
	require.Contains(t, commands, "oncebox saga list checkout --reasons")
	require.Contains(t, commands, `oncebox dead redrive --consumer 'it'\''s $HOME' --why`)
	require.NotContains(t, commands, "shop/")
}
