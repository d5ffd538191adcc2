package storetest

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// only returns a backend in memory that has the given roles, and no others.
func only(has roles) (b Backend) {
	st := memory.New()
	if has&(withBatches|withOnward) != 0 {
		has |= withUnits
	}
	if has&withUnits != 0 {
		has |= withWrites
	}
	switch {
	case has&(withBatches|withDistrusting) != 0:
		b.Inbox = st
	case has&withUnits != 0:
		b.Inbox = struct{ store.Inbox }{st}
	case has&withBase != 0:
		b.Inbox = struct {
			store.Base
			store.NoTransactions
		}{Base: st}
	}
	for role, set := range map[roles]func(){
		withLetters: func() { b.Letters = st }, withRecords: func() { b.Records = st }, withCalls: func() { b.Calls = st },
		withOutbox: func() { b.Outbox = st }, withSagas: func() { b.Sagas = st }, withSweeping: func() { b.Sweeping = st },
		withWatched: func() { b.Watched = st }, withResolver: func() { b.Resolver = st }, withRepairs: func() { b.Repairs = st },
		withOperator: func() { b.Operator = st }, withWrites: func() { addWrites(&b, st) },
	} {
		if has&role != 0 {
			set()
		}
	}
	b.Advance = func(_ context.Context, d time.Duration) error {
		st.Advance(d)
		return nil
	}
	return b
}

func addWrites(b *Backend, st *memory.Store) {
	b.Read = func(context.Context) ([]string, error) { return st.Keys(), nil }
	b.Write = func(ctx context.Context, value string) error {
		tx, err := memory.TxFrom(ctx)
		if err != nil {
			return err
		}
		return tx.Put(value, "")
	}
	b.Abort = func(ctx context.Context) error {
		tx, err := memory.TxFrom(ctx)
		if err != nil {
			return err
		}
		return tx.Abort()
	}
}

// A fact that used a role without naming it would crash the run of a backend that lacks the role.
func TestFacts_UseOnlyTheRolesThatTheyName(t *testing.T) {
	t.Parallel()
	for _, tier := range allTiers {
		for _, part := range tier.parts {
			t.Run(part.name, func(t *testing.T) {
				t.Parallel()
				for _, one := range part.facts() {
					require.NotZero(t, one.needs, one.name)
					runFacts(t, func(*testing.T) Backend { return only(one.needs) }, []fact{one})
				}
			})
		}
	}
}

// childVariable tells the test binary that a test of its own has started it, to see what Run prints.
const childVariable = "STORETEST_CHILD"

// runInChild runs Run in another process, as the subtest "run" of t, and returns its output and whether it has passed.
// In that process it returns child, and the caller must return.
func runInChild(t *testing.T, open func() Backend) (out string, passed, child bool) {
	t.Helper()
	if os.Getenv(childVariable) != "" {
		t.Run("run", func(t *testing.T) { Run(t, func(*testing.T) Backend { return open() }) })
		return "", false, true
	}
	self, err := os.Executable()
	require.NoError(t, err)
	command := exec.CommandContext(t.Context(), self, "-test.v", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$")
	command.Env = append(os.Environ(), childVariable+"=1")
	printed, err := command.CombinedOutput()
	return string(printed), err == nil, false
}

func TestRun_RunsWhatTheRolesAllowAndNamesTheRest(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		has          roles
		runs, leaves []string
		says         []string
	}{
		"RecordsAlone": {
			withRecords, []string{"Owning", "Fencing", "Keys", "Settling", "Answers"}, []string{"Calls", "Claiming", "DeadLetters"},
			[]string{`tier transactional: 0 of \d+`, `Calls: \d+ left out without Calls\n`, `Keys: \d+ left out without Inbox\n`},
		},
		"SagasWithoutAnOutbox": {
			withUnits | withSagas, []string{"OpeningSagas", "ChangingSagas", "TakingSagas", "SagaHistories"}, []string{"Appending"},
			[]string{`ChangingSagas: \d+ left out without Outbox\n`, `Batching: \d+ left out without store.Batches in Inbox\n`},
		},
		"SweepingWithoutRepairs": {
			withUnits | withSweeping | withWatched, []string{"Reporting", "Overviews", "Sweeping"}, []string{"Repairing"},
			[]string{`Repairing: \d+ left out without Repairs\n`, `Sweeping: \d+ left out without Records\n`},
		},
		"NoTransactions": {
			withBase | withLetters, []string{"DeadLetters"}, []string{"Claiming", "Committing"},
			[]string{`Claiming: \d+ left out without an Inbox with transactions\n`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, passed, child := runInChild(t, func() Backend { return only(one.has) })
			if child {
				return
			}
			require.True(t, passed, out)
			require.NotContains(t, out, "--- SKIP")
			for _, part := range slices.Concat(one.runs, one.leaves) {
				if line := "--- PASS: " + t.Name() + "/run/" + part + " "; slices.Contains(one.runs, part) {
					require.Contains(t, out, line)
				} else {
					require.NotContains(t, out, line)
				}
			}
			for _, line := range one.says {
				require.Regexp(t, line, out)
			}
		})
	}
}

// Each of these has one fault.
type (
	unfenced    struct{ store.Records } // extends a lease that was lost
	forgetful   struct{ store.Records } // expires records without saying so
	uncounting  struct{ store.Inbox }   // counts no failure
	unsaving    struct{ store.Outbox }  // saves no cursor
	misfinding  struct{ store.Sagas }   // finds an instance with another version
	unreporting struct{ store.Watched } // drops reports
	unkeeping   struct{ store.Inbox }   // drops the metadata of dead letters
)

func (unfenced) Extend(context.Context, store.RecordLease, time.Duration) error { return nil }

func (f forgetful) Find(ctx context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	held, err := f.Records.Find(ctx, id, scope)
	if held != nil && held.Record.Status.Terminal() && held.Now.Sub(held.Record.ExpiresAt) > 30*day {
		return nil, err
	}
	return held, err
}

func (uncounting) Fail(context.Context, store.Failure) (store.Settlement, error) {
	return store.Settlement{Held: &store.Held{}}, nil
}

func (unsaving) Save(context.Context, store.Cursor) error { return nil }

func (u misfinding) OpenSaga(ctx context.Context, opening store.SagaOpening) (*store.Saga, error) {
	found, err := u.Sagas.OpenSaga(ctx, opening)
	if found != nil {
		found.Version++
	}
	return found, err
}

func (unreporting) ReportConsumer(context.Context, store.Report) error { return nil }

func (u unkeeping) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	letter.Metadata = nil
	return u.Inbox.Quarantine(ctx, letter)
}

func TestRun_FailsATierWithAFault(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		has   roles
		plant func(b *Backend)
		fails string
	}{
		"Base":          {withBase | withLetters, func(b *Backend) { b.Inbox = unkeeping{b.Inbox} }, "/run/DeadLetters "},
		"Leased":        {withRecords, func(b *Backend) { b.Records = unfenced{b.Records} }, "/run/Fencing "},
		"SilentExpiry":  {withRecords, func(b *Backend) { b.Records = forgetful{b.Records} }, "/run/Settling/a_record_that_is_gone"},
		"Transactional": {withUnits, func(b *Backend) { b.Inbox = uncounting{b.Inbox} }, "/run/Failing "},
		"Relay":         {withOutbox, func(b *Backend) { b.Outbox = unsaving{b.Outbox} }, "/run/Leases "},
		"Sagas":         {withSagas, func(b *Backend) { b.Sagas = misfinding{b.Sagas} }, "/run/OpeningSagas "},
		"Operating":     {withBase | withWatched, func(b *Backend) { b.Watched = unreporting{b.Watched} }, "/run/Reporting "},
		"NoRole":        {0, func(*Backend) {}, "/run "},
		"NoWrite":       {withUnits, func(b *Backend) { b.Write = nil }, "/run "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, passed, child := runInChild(t, func() Backend {
				b := only(one.has)
				one.plant(&b)
				return b
			})
			if child {
				return
			}
			require.False(t, passed)
			require.Contains(t, out, "--- FAIL: "+t.Name()+one.fails)
			require.NotContains(t, out, "panic:")
		})
	}
}
