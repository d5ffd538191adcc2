package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

func TestDistrust_AllLeavesOutTransactionalConsumers(t *testing.T) {
	b := setup(t)
	named := func(name string) store.Consumer { return store.Consumer{Name: name, Retention: time.Hour} }
	for name, path := range map[string]string{"invoices": "transactional", "checkout": "transactional", "payments": "leased"} {
		require.NoError(t, b.ReportConsumer(t.Context(), store.Report{Process: [16]byte{1}, Consumer: named(name), Clock: time.Now(), Settings: store.Settings{Path: path}}))
	}
	require.NoError(t, b.SaveSagaRules(t.Context(), named("checkout"), 1, []byte("[]")))
	require.NoError(t, b.SaveContract(t.Context(), store.Contract{Consumer: "quiet", Revision: 1, Terms: []byte(`{"deployments": [{}]}`)}))
	_, err := b.TendDeferred(t.Context(), store.Retrier{Consumer: named("quiet"), Topic: "orders"}, time.Second, 1)
	require.NoError(t, err)
	for _, wrong := range []string{"--consumer=payments", "--for=25h", "--for=-1s", "--lost", "--dry-run"} {
		b.do(cli.StatusWrongUse, "claims", "distrust", "--all", wrong, "--why", "restored")
	}
	out, _ := b.do(0, "claims", "distrust", "--all", "--for", "1h", "--why", "restored")
	require.Equal(t, "missing claims of checkout, payments are distrusted\n", out)
	for name, want := range map[string]bool{"invoices": false, "payments": true, "checkout": true} {
		until, err := b.Distrusted(t.Context(), named(name))
		require.NoError(t, err)
		require.Equal(t, want, until.After(time.Now()), name)
	}
	state, err := servicestate.LoadRestore(t.Context(), roles.Of(b.Store))
	require.NoError(t, err)
	require.True(t, state.Until.After(time.Now()) && !state.Open, "for those that the backup lacks")
}

func TestDistrust_TakesAConsumerThatTheBackupLacks(t *testing.T) {
	b := setup(t)
	_, said := b.do(1, "claims", "distrust", "--consumer", "refunds", "--why", "restored")
	require.Contains(t, said, "add --lost")
	_, said = b.do(0, "claims", "distrust", "--consumer", "refunds", "--lost", "--why", "restored")
	require.Contains(t, said, "--for holds them back")
	until, err := b.Distrusted(t.Context(), store.Consumer{Name: "refunds", Retention: time.Hour})
	require.NoError(t, err)
	require.NotZero(t, until)
}

func TestRestore_IsOpenFromItsBeginToItsEnd(t *testing.T) {
	b := setup(t)
	_, said := b.do(1, "restore", "end", "--why", "replayed")
	require.Contains(t, said, "no restore is under way")
	b.do(0, "restore", "begin", "--dry-run")
	b.do(0, "stuck")

	b.do(0, "restore", "begin", "--why", "the backup of 03:00")
	b.changeDeferred(`INSERT INTO oncebox.outbox_delayed (due_at, bucket, message_id, topic, headers, payload) VALUES (now() - interval '1 hour', 0, '1', 'due', '{}', '')`)
	out, _ := b.do(cli.StatusFound, "stuck")
	require.Contains(t, out, "a restore is under way")
	out, _ = b.do(0, "restore", "end", "--dry-run")
	require.Contains(t, out, "1 delayed message is held")

	b.do(0, "restore", "end", "--why", "replayed")
	state, err := servicestate.LoadRestore(t.Context(), roles.Of(b.Store))
	require.NoError(t, err)
	require.False(t, state.Open)
	outbox, err := b.State(t.Context())
	require.NoError(t, err)
	require.Zero(t, outbox.Delayed, "it is in the outbox before the end, so a relay takes it for old")
}
