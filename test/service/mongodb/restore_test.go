package mongodb_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store/mongodb"
)

func TestRestore_IsNoticedAndHoldsAPaymentUntilTheExportLacksIt(t *testing.T) {
	t.Parallel()
	url := freshIn(t, "ONCEBOX_MONGODB_URL")
	lost, st, command := connect(t, freshIn(t, "ONCEBOX_MONGODB_URL"), mongodb.Config{}), connect(t, url, mongodb.Config{}), operatorOf(t, url)
	notice := func(of *mongodb.Store) string {
		require.NoError(t, of.Prepare(t.Context()))
		state, err := servicestate.NoticeRestore(t.Context(), roles.Of(of), time.Now(), func(time.Time) string { return "" })
		require.NoError(t, err)
		return state.Sign
	}
	require.Empty(t, notice(lost)+notice(lost))
	require.NoError(t, st.Prepare(t.Context()))
	kept, err := lost.Contracts(t.Context())
	require.NoError(t, err)
	for _, one := range kept {
		require.NoError(t, st.SaveContract(t.Context(), one))
	}
	require.Contains(t, notice(st), "it is a copy")
	require.Contains(t, command.run(3, "stuck"), "seems to have gone back")

	s := newShop(t, st)
	s.place(Order{"o1", 100, "acme", customer}) // it is in the backup's outbox
	command.run(0, "restore", "begin", "--why", "restored")
	s.open()
	s.await(map[string]int64{"dead_letters": 1}, "acme o1 billed", "acme o1 shipped")
	require.Zero(t, s.charges.Load())
	command.run(0, "restore", "end", "--why", "replayed")

	export := filepath.Join(t.TempDir(), "export.csv")
	require.NoError(t, os.WriteFile(export, []byte("object,idempotency_key,status\np1,another,declined\n"), 0o600))
	require.Contains(t, command.run(0, "reconcile", "--provider", "bank", "--export", export, "--release", "paying",
		"--since", "1h", "--until", time.Now().Format(time.RFC3339Nano), "--apply", "--why", "restored"), "1 lacking")
	s.await(map[string]int64{"dead_letters": 0}, "acme o1 billed", "acme o1 shipped", "acme o1 paid")
	require.EqualValues(t, 1, s.charges.Load())
}
