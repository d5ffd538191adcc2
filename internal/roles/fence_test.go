package roles_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
)

// serverWith has the claims whose IDs begin with these bytes.
type serverWith struct {
	roles.FencedServer
	claims []byte
}

func (s serverWith) Has(_ context.Context, _ time.Time, commit roles.Commit) (bool, error) {
	return slices.Contains(s.claims, commit.Claim[0]), nil
}

func TestFence_LooksForEachCommitThatMayBeTheLastInTheLog(t *testing.T) {
	t.Parallel()
	commit := func(claim byte, kept time.Duration) roles.Commit {
		return roles.Commit{Claim: dedup.ClaimID{claim}, Kept: time.Now().Add(kept)}
	}
	for name, c := range map[string]struct {
		has   []byte
		lacks bool
	}{
		"both that overlap are there":        {[]byte{2, 3}, false},
		"the one that returned first is not": {[]byte{1, 3}, true},
		"the one that returned last is not":  {[]byte{1, 2}, true},
	} {
		f := roles.NewFence(serverWith{claims: c.has})
		f.Admit(time.Now())
		f.Committed(f.Turn(), commit(1, time.Hour))
		together := f.Turn()
		f.Committed(together, commit(4, -time.Second)) // it may be swept
		f.Committed(together, commit(2, time.Hour))
		f.Committed(together, commit(3, time.Hour))
		lacks, err := f.LacksCommit(t.Context(), time.Now())
		require.NoError(t, err)
		require.Equal(t, c.lacks, lacks, name)

		f.Forget()
		lacks, _ = f.LacksCommit(t.Context(), time.Now())
		require.False(t, lacks, name)
	}
}

func TestFence_IsUnsureUntilANamedCommitFollowsAnUnnamedOne(t *testing.T) {
	t.Parallel()
	f := roles.NewFence(nil)
	f.Admit(time.Now())
	overlapping := f.Turn()
	f.CommittedUnnamed()
	f.Committed(overlapping, roles.Commit{})
	require.True(t, f.IsUnsure())
	f.Committed(f.Turn(), roles.Commit{})
	require.False(t, f.IsUnsure())

	f.CommittedUnnamed()
	f.Committed(f.Turn(), roles.Commit{})
	require.False(t, f.IsUnsure())
}

func TestFence_ThatIsNilOrLiftedAdmitsAnyServerAndRemembersNothing(t *testing.T) {
	t.Parallel()
	lifted := roles.NewFence(serverWith{})
	lifted.Admit(time.Now())
	lifted.Lift()
	for _, f := range []*roles.Fence{nil, lifted} {
		f.Committed(f.Turn(), roles.Commit{Kept: time.Now().Add(time.Hour)})
		require.Nil(t, f.Admitted())
		require.Zero(t, f.Epoch())
	}
	lacks, err := lifted.LacksCommit(t.Context(), time.Now())
	require.NoError(t, err)
	require.False(t, lacks)
}

func TestOutdate_ChangesTheEpoch(t *testing.T) {
	t.Parallel()
	f := roles.NewFence(nil)
	before := f.Epoch()
	f.Outdate()
	require.NotEqual(t, before, f.Epoch())
}

func TestOf_FindsNoFenceInAStoreThatIsNil(t *testing.T) {
	t.Parallel()
	type fenced struct{ roles.FenceHandle }
	type standIn struct{ *fenced }
	fence := roles.NewFence(nil)
	require.Same(t, fence, roles.Of(standIn{&fenced{fence.Handle()}}).Fence)
	require.Nil(t, roles.Of(standIn{}).Fence)
}
