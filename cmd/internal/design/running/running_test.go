package running_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/running"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

const day = 24 * time.Hour

func read(t *testing.T, db *pgtest.DB) design.Facts {
	t.Helper()
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	facts, err := running.Read(t.Context(), db.Pool, st, migrations.Options{Schema: db.Schema})
	require.NoError(t, err)
	return facts
}

func TestRead_ConsumersAndSagasAreAsTheyReport(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for i, one := range []store.Report{
		{Consumer: store.Consumer{Name: "billing", Retention: 7 * day, Shadow: true}, Settings: store.Settings{Path: "transactional", Front: "messages", Retention: day}},
		{Consumer: store.Consumer{Name: "billing", Retention: 7 * day}, Settings: store.Settings{Path: "transactional", Front: "messages", Broker: "kafka", Retention: 7 * day}},
		{Consumer: store.Consumer{Name: "payments", Retention: day}, Settings: store.Settings{Path: "leased", Front: "http", Recovery: "manual", Lease: time.Minute, Answers: "code", Sealed: true}},
	} {
		one.Clock, one.Process = time.Now(), [16]byte{byte(i + 1)}
		require.NoError(t, st.ReportConsumer(t.Context(), one))
	}
	rules := []byte(`[{"name":"rolled-back","kind":"local","undo":"commanded","given":true},{"name": "charge", "kind": "leased", "undo": "leased", "attempts": 10}, {"name": "confirm", "kind": "local", "attempts": 3}]`)
	require.NoError(t, st.SaveSagaRules(t.Context(), store.Consumer{Name: "checkout", Retention: day}, 1, []byte(`[]`)))
	require.NoError(t, st.SaveSagaRules(t.Context(), store.Consumer{Name: "checkout", Retention: day}, 2, rules))

	facts := read(t, db)
	require.Equal(t, 15, facts.Schema.Is)
	require.Len(t, facts.Actions, 3)
	billing, payments, checkout := facts.Actions[0], facts.Actions[1], facts.Actions[2]
	require.Equal(t, design.Transaction, billing.Guard.Is)
	require.Equal(t, 7*day, billing.Retention.Is, "one that observes beside it doesn't count")
	require.Equal(t, "kafka", billing.Broker.Is)
	require.False(t, billing.Observes.Is)
	require.False(t, billing.Recovery.Known())
	require.Equal(t, design.Request, payments.Kind)
	require.Equal(t, design.Recovery{Path: design.Decide}, payments.Recovery.Is)
	require.True(t, payments.Sealed.Is)
	require.Equal(t, []design.Step{{Name: "charge", Kind: "leased", Undo: "leased", Attempts: 10}, {Name: "confirm", Kind: "local", Attempts: 3}}, checkout.Steps)
	require.Equal(t, "commanded", checkout.RolledBack)
}

func TestRead_FindsWhatMayBeThereOnce(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	_, err := db.Pool.Exec(t.Context(), `CREATE SCHEMA shop; CREATE TABLE shop.invoice (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, account text, order_id text, UNIQUE (order_id, account))`)
	require.NoError(t, err)
	var found []design.Unique
	for _, one := range read(t, db).Once {
		found = append(found, one.Is)
	}
	require.Contains(t, found, design.Unique{Table: "invoice", Columns: []string{"order_id", "account"}, Held: true})
	require.NotContains(t, found, design.Unique{Table: "invoice", Columns: []string{"id"}, Held: true})
}

func TestRead_ADatabaseWithoutTablesSaysNothing(t *testing.T) {
	t.Parallel()
	require.Equal(t, design.Facts{}, read(t, pgtest.Open(t)))
}
