package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// look stores what the broker has told a process of a consumer.
func (b *bed) look(consumer string, at time.Time, said horizon.Standing) {
	b.t.Helper()
	_, _, err := servicestate.StandingOf(consumer).Change(b.t.Context(), roles.Of(b.Store), func(f *servicestate.Standing) error {
		f.Enter(servicestate.Look{Standing: said, At: at})
		f.SetReader(servicestate.Reader{ID: "1", Host: "pod-1"}, true)
		return nil
	})
	require.NoError(b.t, err)
}

func idleWithin(keeps time.Duration) horizon.Standing {
	return horizon.Standing{Unread: new(int64), Backlog: horizon.Backlog{Keeps: keeps}}
}

func TestLoss_IsListedUntilItIsAcknowledged(t *testing.T) {
	b := setup(t)
	b.look("billing", time.Now(), horizon.Standing{Gap: horizon.Gap{Count: 80}})
	b.look("billing", time.Now(), horizon.Standing{Gap: horizon.Gap{Count: 9, Where: "offsets 81 to 89"}})
	b.look("billing", time.Now(), idleWithin(time.Hour))
	b.do(0, "consumers", "acknowledge", "billing", "--dry-run")
	out, _ := b.do(cli.StatusFound, "stuck")
	require.Regexp(t, `up to 89 messages unread \(the latest of them: offsets 81 to 89\) +billing`, out)

	out, _ = b.do(0, "consumers", "acknowledge", "billing", "--who", "ann", "--why", "sent again")
	require.Contains(t, out, "is acknowledged")
	b.do(0, "stuck")
	out, _ = b.do(0, "trail", "--json")
	require.Contains(t, out, `"verb":"acknowledge","who":"ann","why":"sent again"`)
	out, _ = b.do(0, "consumers", "acknowledge", "billing", "--why", "again")
	require.Contains(t, out, "has no loss")
	_, errOut := b.do(cli.StatusWrongUse, "consumers", "acknowledge", "secret", "--why", "typo")
	require.NotContains(t, errOut, "secret")
}

func TestPosition_IsUnknownWithoutAProcess(t *testing.T) {
	b := setup(t)
	b.report("billing", time.Now().Add(-time.Hour), store.Settings{})
	b.look("billing", time.Now().Add(-4*time.Minute), idleWithin(0))
	out, _ := b.do(0, "consumers")
	require.Regexp(t, `billing +unknown +20\S+ +4m\S* +0 `, out)
	out, _ = b.do(0, "top", "--once", "--every", "100ms")
	require.Regexp(t, `billing .* unknown `, out)

	b.look("billing", time.Now(), horizon.Standing{Unread: new(int64(7)), Oldest: time.Now().Add(-20 * time.Minute)})
	out, _ = b.do(0, "consumers")
	require.Regexp(t, `billing +7 +20\S+ +\S+ +1 +pod-1 `, out)
	out, _ = b.do(cli.StatusFound, "stuck")
	require.Contains(t, out, "is behind by 20m")

	b.look("billing", time.Now(), idleWithin(0))
	b.do(0, "stuck") // its last report still says an hour
}

func TestRestoreEnd_TakesNoPositionFromTheBackup(t *testing.T) {
	b := setup(t)
	b.look("billing", time.Now().Add(-time.Second), idleWithin(0))
	b.do(0, "restore", "begin", "--why", "disk")
	out, _ := b.do(0, "restore", "end", "--dry-run")
	require.Regexp(t, `billing +- +- +unknown`, out)
	b.look("billing", time.Now().Add(time.Second), idleWithin(0))
	out, _ = b.do(0, "restore", "end", "--dry-run")
	require.Regexp(t, `billing +20\S+ +20\S+ +0\n`, out)
}
