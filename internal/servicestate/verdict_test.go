package servicestate_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// The homes of one database, whose timeline is the fourth word.
const (
	primary     = "1.1 15 7 1 100.000 aa"
	synchronous = primary + " sync"
	restarted   = "1.1 15 7 1 200.000 aa"
	promoted    = "1.1 15 7 2 90.000 aa"
	grandchild  = "1.1 15 7 3 95.000 aa"
	dumped      = "2.2 15 8 1 200.000 bb"
)

// cluster is a store whose server a test replaces.
type cluster struct {
	roles.FencedServer
	t    *testing.T
	st   *roles.Store
	home string
}

// startCluster returns a store on which the processes "a" and "b" have run.
func startCluster(t *testing.T, home string) *cluster {
	t.Helper()
	c := &cluster{t: t, st: roles.Of(memory.New()), home: home}
	c.st.Housed, c.st.Fence = c, roles.NewFence(c)
	_, err := servicestate.NoticeRestore(t.Context(), c.st, noon, func(time.Time) string { return "" })
	require.NoError(t, err)
	c.setRunning("a", noon, true)
	c.setRunning("b", noon, true)
	return c
}

func (c *cluster) Home(context.Context) (string, error) { return c.home, nil }

func (c *cluster) SaveOn(ctx context.Context, _ time.Time, row store.Contract) error {
	return c.st.Contracts.SaveContract(ctx, row)
}

func (c *cluster) server() servicestate.Incarnation { return servicestate.ParseHome(c.home) }

func (c *cluster) setRunning(process string, now time.Time, isRunning bool) {
	c.t.Helper()
	require.NoError(c.t, servicestate.SetRunning(c.t.Context(), c.st, c.server(), process, now, isRunning))
}

func (c *cluster) answer(answer servicestate.Answer) (hasProven bool) {
	c.t.Helper()
	_, hasProven, err := servicestate.AnswerCheck(c.t.Context(), c.st, c.server(), answer, noon)
	require.NoError(c.t, err)
	return hasProven
}

func (c *cluster) conclude(after time.Duration, reread ...string) (state servicestate.Restore, isSign bool) {
	c.t.Helper()
	state, isSign, err := servicestate.ConcludeCheck(c.t.Context(), c.st, c.server(), reread, noon.Add(after))
	require.NoError(c.t, err)
	return state, isSign
}

// survivor is the answer of a process that has run on the first server, and has found its commits.
func survivor(process string) servicestate.Answer {
	return servicestate.Answer{Process: process, Used: []string{servicestate.ParseHome(primary).ID()}}
}

func TestConcludeCheck_LeavesASignUnlessNothingCanBeLost(t *testing.T) {
	t.Parallel()
	type answers = []servicestate.Answer
	newcomer, unsure := servicestate.Answer{Process: "c"}, survivor("b")
	unsure.IsUnsure = true
	for name, c := range map[string]struct {
		from, to string
		stopped  []string
		answers  answers
		sign     string
	}{
		"a restart that has killed all":       {primary, restarted, nil, answers{newcomer}, "^$"},
		"a synchronous replica":               {synchronous, promoted, nil, answers{newcomer}, "^$"},
		"that replica's own replica":          {synchronous, grandchild, nil, answers{newcomer}, "asynchronous"},
		"all have their commits":              {primary, promoted, nil, answers{survivor("a"), survivor("b"), newcomer}, "^$"},
		"one is silent":                       {primary, promoted, nil, answers{survivor("a"), newcomer}, "asynchronous"},
		"one can't look for its commit":       {primary, promoted, nil, answers{survivor("a"), unsure}, "asynchronous"},
		"the silent one had stopped":          {primary, promoted, []string{"b"}, answers{survivor("a")}, "^$"},
		"all had stopped, as far as is known": {primary, promoted, []string{"a", "b"}, answers{newcomer}, "asynchronous"},
		"a dump":                              {primary, dumped, nil, answers{newcomer}, "as from a dump"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := startCluster(t, c.from)
			for _, process := range c.stopped {
				db.setRunning(process, noon, false)
			}
			db.home = c.to
			for _, answer := range c.answers {
				require.False(t, db.answer(answer))
			}
			state, isSign := db.conclude(time.Second)
			require.False(t, isSign)
			require.True(t, state.IsSuspect(), "work runs before the verdict")
			require.True(t, time.Now().Before(state.Checking), "the last release does not hold its work")

			state, isSign = db.conclude(time.Minute)
			require.Regexp(t, c.sign, state.Sign)
			hasSign := state.Sign != ""
			require.Equal(t, []bool{hasSign, hasSign, hasSign}, []bool{isSign, state.IsSuspect(), state.Proven})
			require.Equal(t, db.server().ID(), state.Vouched().ID())

			db.answer(newcomer)
			later, isSign := db.conclude(time.Second)
			require.False(t, isSign)
			require.Equal(t, state, later, "a late process opens the check again")
		})
	}
}

func TestAwaitsVerdict_FromAPromotionUntilTheEndOfItsCheck(t *testing.T) {
	t.Parallel()
	db := startCluster(t, synchronous)
	awaits := func() bool {
		state, err := servicestate.LoadRestore(t.Context(), db.st)
		require.NoError(t, err)
		return state.AwaitsVerdict(t.Context(), db.st)
	}
	require.False(t, awaits())
	db.home = restarted
	require.False(t, awaits())
	db.answer(survivor("a"))
	require.True(t, awaits())
	db.conclude(time.Minute)
	require.False(t, awaits())
	db.home = promoted
	require.True(t, awaits())
}

func TestConcludeCheck_GivesNoVerdictOnAnotherIncarnation(t *testing.T) {
	t.Parallel()
	db := startCluster(t, primary)
	db.home = restarted
	state, _ := db.conclude(time.Minute)
	require.Equal(t, servicestate.ParseHome(primary).ID(), state.Vouched().ID(), "it is vouched for without a check")
}

func TestAnswerCheck_FailsIfItCannotReadWhichProcessesRun(t *testing.T) {
	t.Parallel()
	db := startCluster(t, primary)
	_, revision, err := servicestate.Record[any](servicestate.NameProcesses).Read(t.Context(), db.st)
	require.NoError(t, err)
	require.NoError(t, servicestate.Record[string](servicestate.NameProcesses).Save(t.Context(), db.st, "damaged", revision))
	_, _, err = servicestate.AnswerCheck(t.Context(), db.st, servicestate.ParseHome(promoted), survivor("a"), noon)
	require.ErrorContains(t, err, "which processes run")
}

func TestAnswerCheck_ALossReachesBackToTheLastSignOfLife(t *testing.T) {
	t.Parallel()
	db, seen := startCluster(t, primary), noon.Add(-time.Minute)
	signed := contract.Contract{Deployments: []contract.Deployment{{Seen: seen}}}
	require.NoError(t, servicestate.Record[contract.Contract]("billing").Save(t.Context(), db.st, signed, 0))
	db.home = restarted
	require.True(t, db.answer(servicestate.Answer{LacksCommit: true}))
	state, _ := db.conclude(time.Minute)
	require.Equal(t, []time.Time{seen, noon}, []time.Time{state.From, state.Until})
}

func TestSetRunning_ForgetsOnlyAProcessThatIsLongDead(t *testing.T) {
	t.Parallel()
	for silence, isForgotten := range map[time.Duration]bool{2 * time.Minute: false, time.Hour: true} {
		db := startCluster(t, primary)
		db.setRunning("a", noon.Add(silence), true)
		db.home = promoted
		db.answer(survivor("a"))
		_, isSign := db.conclude(time.Minute)
		require.Equal(t, !isForgotten, isSign, silence)
	}
}

func TestAnswerCheck_ASecondChangeKeepsWhatTheFirstLeftOpen(t *testing.T) {
	t.Parallel()
	db := startCluster(t, primary)
	db.home = promoted
	first := survivor("a")
	first.Rereads = []string{"billing"}
	db.answer(first)
	db.setRunning("b", noon, false) // only the first check still knows that it has not answered
	db.home = "1.1 15 7 2 300.000 aa"
	db.answer(survivor("a"))

	state, _ := db.conclude(time.Minute)
	require.Equal(t, []string{"billing"}, state.Check.Rereading)
	state, _ = db.conclude(time.Minute, "billing")
	require.Contains(t, state.Sign, "asynchronous")
}

func TestAnswerCheck_WaitsForTheConsumersOfOtherServices(t *testing.T) {
	t.Parallel()
	db := startCluster(t, primary)
	running, onLog, checked := []servicestate.Reader{{Seen: noon}}, horizon.Mark{Topic: "orders"}, db.server().ID()
	for name, fact := range map[string]servicestate.Standing{
		"mails":      {Readers: running, Mark: onLog, Incarnation: checked},
		"on-a-queue": {Readers: running, Incarnation: checked},
		"older":      {Readers: running, Mark: onLog},
		"ended":      {Mark: onLog, Incarnation: checked},
	} {
		require.NoError(t, servicestate.StandingOf(name).Save(t.Context(), db.st, fact, 0))
	}
	db.home = restarted
	db.answer(survivor("a"))

	state, _ := db.conclude(time.Minute)
	require.Equal(t, []string{"mails"}, state.Check.Rereading)
	require.False(t, state.Check.IsOverdue(noon.Add(2*time.Minute+time.Second)))
	require.True(t, state.Check.IsOverdue(noon.Add(time.Hour)))
	state, _ = db.conclude(time.Minute, "mails")
	require.False(t, state.IsSuspect())
	require.False(t, state.Check.IsOverdue(noon.Add(time.Hour)))
}

func TestAnswerCheck_BeginsARestoreOnceOnAProof(t *testing.T) {
	t.Parallel()
	for name, proof := range map[string]servicestate.Answer{
		"a commit is missing":          {LacksCommit: true},
		"a restore's start is missing": {Restored: noon.Add(-time.Hour)},
	} {
		db := startCluster(t, primary)
		db.home = restarted
		require.True(t, db.answer(proof), name)
		require.False(t, db.answer(proof), name)
		isNews, err := servicestate.ProveLoss(t.Context(), db.st, db.server(), noon)
		require.NoError(t, err)
		require.False(t, isNews, name)
		state, _ := db.conclude(time.Minute)
		require.True(t, state.Open && state.Lost && state.Doubts(noon.Add(-time.Second)), name)
		require.False(t, state.IsSuspect(), name)

		db.home = promoted
		isNews, err = servicestate.ProveLoss(t.Context(), db.st, db.server(), noon)
		require.NoError(t, err)
		require.True(t, isNews, name)
	}
}

func TestRestore_NamesTheConsumersThatHaveNotReadALossAgain(t *testing.T) {
	t.Parallel()
	former, current, onLog := servicestate.ParseHome(primary).ID(), servicestate.ParseHome(promoted).ID(), horizon.Mark{Topic: "orders"}
	facts := servicestate.Standings{
		"checked":      {At: noon, Mark: onLog, Incarnation: current, Unchecked: noon.Add(-time.Hour)},
		"could-not":    {At: noon, Mark: onLog, Incarnation: current, Unchecked: noon.Add(time.Minute)},
		"not-started":  {At: noon.Add(-23 * time.Hour), Mark: onLog, Incarnation: former},
		"ended":        {At: noon.Add(-25 * time.Hour), Mark: onLog, Incarnation: former},
		"on-a-queue":   {At: noon, Incarnation: former},
		"last-release": {At: noon, Mark: onLog},
	}
	lost := servicestate.Restore{Open: true, Lost: true, From: noon, Home: promoted}
	require.Equal(t, []string{"could-not"}, lost.Unchecked(facts))
	require.Equal(t, []string{"not-started"}, lost.Unrewound(facts))

	ended, declared := lost, lost
	ended.Open, declared.Lost = false, false
	for _, state := range []servicestate.Restore{ended, declared} {
		require.Empty(t, state.Unchecked(facts))
		require.Empty(t, state.Unrewound(facts))
	}
}

func TestStanding_BeyondReturnsThePartitionsWithLaterAcks(t *testing.T) {
	t.Parallel()
	fact := servicestate.Standing{Mark: horizon.Mark{Next: map[int32]int64{0: 5, 1: 5}, Own: 2}}
	require.Equal(t, map[int32]int64{1: 6, 3: 3}, fact.Beyond(map[int32]int64{0: 5, 1: 6, 2: 2, 3: 3}))
}
