package main

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// run returns the exit status.
func run(ctx context.Context, args []string, in io.Reader, out, errOut io.Writer) int {
	root := rootCommand()
	root.SetArgs(args)
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	return cli.Run(ctx, root, openPostgres)
}

// bed is a database with what consumers have left in it, and the program.
type bed struct {
	*postgres.Store
	t  *testing.T
	db *pgtest.DB
}

func setup(t *testing.T) *bed {
	t.Helper()
	db := pgtest.Migrated(t)
	t.Setenv(cli.DSNVariable, db.DSN)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	return &bed{st, t, db}
}

// do runs the program and expects an exit status.
func (b *bed) do(status int, args ...string) (out, errOut string) {
	b.t.Helper()
	return b.given("", status, args...)
}

// given is do with something on standard input.
func (b *bed) given(in string, status int, args ...string) (out, errOut string) {
	b.t.Helper()
	got, out, errOut := execute(b.t, in, append(args, "--schema", b.db.Schema)...)
	require.Equal(b.t, status, got, "%s\n%s", out, errOut)
	require.NotContains(b.t, out+errOut, "secret")
	return out, errOut
}

var billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}

func claimOn(t *testing.T, key string) store.Claim {
	t.Helper()
	id, err := dedup.NewClaimID(billing.Name, dedup.Key{Scope: dedup.Global, ID: key})
	require.NoError(t, err)
	return store.Claim{ID: id, Consumer: billing}
}

// finish handles the intent of a key.
func (b *bed) finish(key string) dedup.ClaimID {
	b.t.Helper()
	unit, held, err := b.Begin(b.t.Context(), claimOn(b.t, key))
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	require.NoError(b.t, unit.Commit(b.t.Context()))
	return claimOn(b.t, key).ID
}

// bury gives up the message of a key, and returns its letter's id.
func (b *bed) bury(key string) string {
	b.t.Helper()
	claim := claimOn(b.t, key)
	letter := store.DeadLetter{
		Consumer: billing, ClaimID: claim.ID, Reason: "no such account", Topic: "orders", MessageID: "m-" + claim.ID.String(),
		Metadata: map[string]string{"order": "secret-header"}, Payload: []byte("secret-payload"),
	}
	_, err := b.Fail(b.t.Context(), store.Failure{Claim: claim, Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(b.t, err)
	return idText(letter.ID())
}

// own takes the record of a key, for so long.
func (b *bed) own(key string, lease time.Duration) store.RecordLease {
	b.t.Helper()
	claim := store.RecordClaim{Claim: claimOn(b.t, key), Key: dedup.Key{Scope: dedup.Global, ID: key}, Lease: lease}
	owned, held, err := b.Take(b.t.Context(), claim)
	require.NoError(b.t, err)
	require.Nil(b.t, held)
	return owned
}

// call notes a charge for a record, and what it came to unless that is empty.
func (b *bed) call(lease store.RecordLease, key string, outcome provider.Outcome) {
	b.t.Helper()
	call := provider.Call{Provider: "stripe", Step: "charge", Operation: "POST /charges", Key: key, Window: time.Hour}
	_, err := b.OpenCall(b.t.Context(), lease, call)
	require.NoError(b.t, err)
	if outcome != "" {
		require.NoError(b.t, b.CloseCall(b.t.Context(), lease, call, outcome))
	}
}

// settle ends a record.
func (b *bed) settle(lease store.RecordLease, class dedup.Class) {
	b.t.Helper()
	require.NoError(b.t, b.SettleRecord(b.t.Context(), lease, store.Ending{Class: class, Reason: "no answer"}, nil))
}

// idText is the id of a letter as commands take it.
func idText(id [16]byte) string { return dedup.ClaimID(id).String() }
