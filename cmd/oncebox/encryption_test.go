package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// encrypt makes the bed's store encrypt, and returns its keyset.
func (b *bed) encrypt() (keyset string) {
	b.t.Helper()
	keys, err := sealed.New()
	require.NoError(b.t, err)
	b.Store, err = postgres.New(b.db.Pool, postgres.Config{Schema: b.db.Schema, Encryption: keys})
	require.NoError(b.t, err)
	keyset, err = keys.Reveal()
	require.NoError(b.t, err)
	return keyset
}

func TestEncryption_OnlyCommandsThatNeedTheContentAskForTheKeyset(t *testing.T) {
	b := setup(t)
	keyset := b.encrypt()
	letter, dropped := b.bury("1"), b.bury("2")
	t.Setenv(sealed.DefaultVariable, "")
	out, _ := b.do(0, "dead", "list")
	require.Contains(t, out, letter)
	_, said := b.do(0, "dead", "show", letter)
	require.Contains(t, said, sealed.DefaultVariable+" is not set")
	b.do(0, "dead", "drop", dropped, "--why", "obsolete")
	for _, args := range [][]string{{"dead", "show", letter, "--payload"}, {"dead", "redrive", letter, "--why", "fixed", "--anyway"}} {
		status, out, said := execute(t, "", append(args, "--schema", b.db.Schema)...)
		require.NotZero(t, status)
		require.Contains(t, out+said, sealed.DefaultVariable+" is not set")
	}

	t.Setenv(sealed.DefaultVariable, keyset)
	status, out, said := execute(t, "", "dead", "show", letter, "--payload", "--schema", b.db.Schema)
	require.Zero(t, status, said)
	require.Contains(t, out, "secret-payload")
	b.do(0, "dead", "redrive", letter, "--why", "fixed", "--anyway")
	var stored string
	require.NoError(t, b.db.Pool.QueryRow(t.Context(), `SELECT headers::text || encode(payload, 'escape') FROM `+b.db.Schema+`.outbox`).Scan(&stored))
	require.NotContains(t, stored, "secret", "what was encrypted stays so")
}

func TestKeyset_RotateKeepsTheKeyOfRunningProcessesAndOfStoredAnswers(t *testing.T) {
	b := setup(t)
	t.Setenv(sealed.DefaultVariable, b.encrypt())
	_, said := b.do(1, "keyset", "rotate", "--keep", "0")
	require.Contains(t, said, "running processes encrypt with")

	require.NoError(t, b.SettleRecord(t.Context(), b.own("1", time.Hour), store.Ending{Answer: store.Answer{Body: []byte("paid")}}, nil))
	rotated, _ := b.do(0, "keyset", "rotate", "--keep", "1")
	t.Setenv(sealed.DefaultVariable, strings.TrimSpace(rotated))
	_, said = b.do(1, "keyset", "rotate", "--keep", "1")
	require.Contains(t, said, "(stored answers: 1)")
}

func TestShow_MasksAnErrorUnlessItsFlagAsksForIt(t *testing.T) {
	b := setup(t)
	keyset := b.encrypt()
	t.Setenv(sealed.DefaultVariable, keyset)
	keys, err := sealed.Parse(keyset)
	require.NoError(t, err)
	const address = "ann@example.com"
	for _, keys := range []store.AEAD{nil, keys} {
		reason := parked.Sealed(keys, "no account for "+address+" Smith", false, "Smith")
		require.NoError(t, b.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, Class: dedup.ClassPermanent, Reason: reason, Payload: []byte(strconv.FormatBool(keys != nil) + " Smith")}))
	}
	letters, err := b.Letters(t.Context(), billing.Name, 10)
	require.NoError(t, err)
	require.Len(t, letters, 2)
	for _, letter := range letters {
		for _, command := range [][]string{{"show", dedup.ClaimID(letter.ID).String()}, {"show", dedup.ClaimID(letter.ID).String(), "--json"}, {"list", "--reasons"}} {
			out, _ := b.do(0, append([]string{"dead"}, command...)...)
			require.Contains(t, out, "no account for #")
			require.NotContains(t, out, address)
		}
		out, _ := b.do(0, "dead", "show", dedup.ClaimID(letter.ID).String())
		require.NotContains(t, out, "Smith")
		status, out, _ := execute(t, "", "dead", "show", dedup.ClaimID(letter.ID).String(), "--payload", "--schema", b.db.Schema)
		require.Zero(t, status)
		require.Regexp(t, "reason +no account for "+address, out)
	}
}

func TestKeyset_RotateKeepsAKeyThatIsStillNeeded(t *testing.T) {
	b := setup(t)
	t.Setenv(sealed.DefaultVariable, b.encrypt())
	letter := b.bury("1")
	out, said := b.do(1, "keyset", "rotate", "--keep", "0")
	require.Empty(t, out)
	require.Contains(t, said, "dead letters: 1")
	b.do(0, "keyset", "rotate", "--keep", "1")
	b.do(0, "keyset", "rotate", "--keep", "0", "--force")

	b.do(0, "dead", "redrive", letter, "--why", "fixed", "--anyway")
	_, said = b.do(1, "keyset", "rotate", "--keep", "0")
	require.Contains(t, said, "(unpublished messages: 1)")

	b.actAs(store.UseReader)
	_, said = b.do(1, "keyset", "rotate", "--keep", "0")
	require.Contains(t, said, "(unpublished messages: 1)")
	b.actAs(store.UseSweeper)
	_, said = b.do(1, "keyset", "rotate", "--keep", "1")
	require.Contains(t, said, "can't check")

	t.Setenv("PGOPTIONS", "")
	t.Setenv(cli.DSNVariable, "")
	_, said = b.do(1, "keyset", "rotate", "--keep", "1")
	require.Contains(t, said, "can't check")
	t.Setenv(cli.DatabasesVariable, "eu="+b.db.DSN)
	_, said = b.do(1, "keyset", "rotate", "--keep", "0")
	require.Contains(t, said, "(unpublished messages: 1)")
	t.Setenv(cli.DSNVariable, b.db.DSN)
	_, said = b.do(1, "keyset", "rotate", "--keep", "0")
	require.Contains(t, said, "(unpublished messages: 1, unpublished messages: 1)", "both variables count")

	t.Setenv(cli.DatabasesVariable, "")
	status, _, said := execute(t, "", "keyset", "rotate", "--keep", "1", "--schema", "mistyped")
	require.Equal(t, cli.StatusFailed, status)
	require.Contains(t, said, "can't check")
}
