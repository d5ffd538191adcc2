package storetest

import (
	"context"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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
	case has&(withBatches|withDistrusting|withAppender|withForgetting|withDeferring|withVersioned|withMarking|withDrops|withContracts|withStaleness|withRetiring|withLifecycle|
		withDeferralOperator|withReportFinder|withJobRetiring|withParkedCounter|withSagaTimers|withLimited|withDeferralReader|withErasing|withAuditing|withIdling|withLanes) != 0:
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
		withOutbox | withCanceler | withResend: func() { b.Outbox = st }, withSagas: func() { b.Sagas = st }, withSweeping | withExpiring: func() { b.Sweeping = st },
		withWatched: func() { b.Watched = st }, withResolver: func() { b.Resolver = st }, withRepairs | withForecasting: func() { b.Repairs = st },
		withOperator: func() { b.Operator = st }, withWrites: func() { addWrites(&b, st) },
	} {
		if has&role != 0 {
			set()
		}
	}
	b.Troubles = troublesOf(has)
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

// notInMemory are the roles whose facts run only on the stores with a server.
const notInMemory = withExcluding | withListening | withBounded | withAdvising | withFinishing | withWatchful

// A fact that used a role without naming it would crash the run of a backend that lacks the role.
func TestFacts_UseOnlyTheRolesThatTheyName(t *testing.T) {
	t.Parallel()
	for _, tier := range allTiers {
		for _, part := range tier.parts {
			t.Run(part.name, func(t *testing.T) {
				t.Parallel()
				for _, one := range part.facts() {
					require.NotZero(t, one.needs, one.name)
					if one.needs&notInMemory != 0 {
						continue
					}
					runFacts(t, func(*testing.T) Backend { return only(one.needs) }, []fact{one})
				}
			})
		}
	}
}

// runner is Run, or a function that runs a part of it.
type runner func(t *testing.T, open func(t *testing.T) Backend)

// childVariable tells the test binary that a test of its own has started it, to see what Run prints.
const childVariable = "STORETEST_CHILD"

// runInChild calls run in another process, as the subtest "run" of t, and returns its output and whether it has passed.
// In that process it returns child, and the caller must return. below selects subtests of the run.
func runInChild(t *testing.T, run runner, open func() Backend, below string) (out string, passed, child bool) {
	t.Helper()
	if os.Getenv(childVariable) != "" {
		t.Run("run", func(t *testing.T) { run(t, func(*testing.T) Backend { return open() }) })
		return "", false, true
	}
	self, err := os.Executable()
	require.NoError(t, err)
	command := exec.CommandContext(t.Context(), self, "-test.v", "-test.run=^"+strings.ReplaceAll(t.Name(), "/", "$/^")+"$/run/"+below)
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
			[]string{`transactional 0/\d+`, `leased [1-9]\d*/`, `left out for want of: Inbox; .*Calls;`},
		},
		"SagasWithoutAnOutbox": {
			withUnits | withSagas, []string{"OpeningSagas", "ChangingSagas", "TakingSagas", "SagaHistories"}, []string{"Appending"},
			[]string{`for want of: .*Outbox;.*store.Batches in Inbox;.*store.Appender in Inbox`},
		},
		"SweepingWithoutRepairs": {
			withUnits | withSweeping | withWatched, []string{"Reporting", "Overviews", "Sweeping"}, []string{"Repairing"},
			[]string{`for want of: .*Records;.*Repairs;`},
		},
		"NoTransactions": {
			withBase | withLetters, []string{"DeadLetters"}, []string{"Claiming", "Committing"},
			[]string{`for want of: an Inbox with transactions;`, `never tested here: Encrypting, Grouping, OnSQL, Streaming`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, passed, child := runInChild(t, Run, func() Backend { return only(one.has) }, "")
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
			require.Len(t, regexp.MustCompile(`(?m)^ +(\w+\.go:\d+: |[a-z])`).FindAllString(out, -1), 3, "lines of the report")
			for _, line := range one.says {
				require.Regexp(t, line, out)
			}
		})
	}
}

// Each of these has one fault.
type (
	unfenced    struct{ store.Records }  // extends a lease that was lost
	forgetful   struct{ store.Records }  // expires records without saying so
	uncounting  struct{ store.Inbox }    // counts no failure
	unsaving    struct{ store.Outbox }   // saves no cursor
	misfinding  struct{ store.Sagas }    // finds an instance with another version
	unreporting struct{ store.Watched }  // drops reports
	unkeeping   struct{ store.Inbox }    // drops the metadata of dead letters
	dropping    struct{ store.Inbox }    // drops appended messages
	unknowing   struct{ store.Inbox }    // can't say what it has forgotten
	unadmitting struct{ store.Inbox }    // says that it has forgotten nothing
	losing      struct{ *memory.Store }  // appends another message than it is given
	unsparing   struct{ store.Sweeping } // spares only claims without a time
	unretiring  struct{ store.Inbox }    // retires no job
)

func (u unsparing) Sweep(ctx context.Context, order store.SweepOrder) (store.Swept, error) {
	if order.Part != store.SweepClaims {
		order.Spare = ""
	}
	return u.Sweeping.Sweep(ctx, order)
}

func (unretiring) RetireJob(context.Context, string, string, string) error { return nil }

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

func (dropping) Append(context.Context, ...store.Message) error { return nil }

func (unknowing) Forgotten(context.Context, store.Consumer) (time.Time, error) {
	return time.Time{}, errors.New("broken")
}

func (unadmitting) Forgotten(context.Context, store.Consumer) (time.Time, error) {
	return time.Time{}, nil
}

func (l losing) Append(ctx context.Context, messages ...store.Message) error {
	if err := messages[0].Validate(store.DefaultMaxMessageBytes); err != nil {
		return err
	}
	return l.Store.Append(ctx, store.Message{Topic: "other"})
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
		"Append":        {withUnits, func(b *Backend) { b.Inbox = dropping{b.Inbox} }, "/run/Sending "},
		"LostMessage":   {withUnits | withOutbox, func(b *Backend) { b.Inbox = losing{b.Outbox.(*memory.Store)} }, "/run/Sending "},
		"Forgotten":     {withUnits, func(b *Backend) { b.Inbox = unknowing{b.Inbox} }, "/run/Forgetting "},
		"SilentSweep":   {withUnits | withSweeping | withWatched, func(b *Backend) { b.Inbox = unadmitting{b.Inbox} }, "/run/Forgetting "},
		"Relay":         {withOutbox, func(b *Backend) { b.Outbox = unsaving{b.Outbox} }, "/run/Leases "},
		"Sagas":         {withSagas, func(b *Backend) { b.Sagas = misfinding{b.Sagas} }, "/run/OpeningSagas "},
		"Operating":     {withBase | withWatched, func(b *Backend) { b.Watched = unreporting{b.Watched} }, "/run/Reporting "},
		"Uncounted":     {withDenied, func(b *Backend) { b.Troubles = Troubles{Disconnected: b.Troubles.Denied} }, "/run/Counting "},
		"Unnamed":       {withUnreachable, func(b *Backend) { b.Troubles = Troubles{Unprepared: b.Troubles.Unreachable} }, "/run/SetUps "},
		"Unspared":      {withLifecycle | withUnits | withRecords | withSweeping, func(b *Backend) { b.Sweeping = unsparing{b.Sweeping} }, "/run/Lifecycle "},
		"Unretired":     {withBase | withWatched, func(b *Backend) { b.Inbox = unretiring{b.Inbox} }, "/run/Attention "},
		"NoRole":        {0, func(*Backend) {}, "/run "},
		"NoWrite":       {withUnits, func(b *Backend) { b.Write = nil }, "/run "},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, passed, child := runInChild(t, Run, func() Backend {
				b := only(one.has)
				one.plant(&b)
				return b
			}, "")
			if child {
				return
			}
			require.False(t, passed)
			require.Contains(t, out, "--- FAIL: "+t.Name()+one.fails)
			require.NotContains(t, out, "panic:")
		})
	}
}

func TestRun_CountsOnlyTheFactsThatWereSelected(t *testing.T) {
	t.Parallel()
	out, passed, child := runInChild(t, Run, func() Backend { return only(withUnits | withRecords) }, "^Claiming$")
	if !child {
		require.True(t, passed, out)
		require.Regexp(t, `leased 0/\d+, transactional [1-9].*; \d+ more were not selected`, out)
	}
}

func TestReport_AccountsForEveryRoleOfThePort(t *testing.T) {
	t.Parallel()
	tested := strings.Fields(`Base Inbox Unit Appender Forgetting Records ProviderCalls DeadLetters Outbox HoldupReader RetryReader Operator Sagas
		Sweeping Watched Resolver Repairs RecordLister Distrusting Batches Batch Onward Deferring Versioned Turns Marking Drops Canceler
		Expiring Forecasting Contracts Lifecycle Staleness ConsumerRetiring Blaming Tracking Checking Probing Releasing Answering RecordUnit BatchDeferring
		DeferralReader DeferralOperator Erasing Excluding Auditing ReportFinder Retiring ParkedCounter SagaTimers Idling Listening Limited Bounded Advising
		Finishing Watchful Leftovers AEAD`) // the last is no role
	files, err := filepath.Glob("../*.go")
	require.NoError(t, err)
	var declared []string
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		for node := range ast.Preorder(file) {
			if spec, named := node.(*ast.TypeSpec); named && spec.Name.IsExported() && is[*ast.InterfaceType](spec.Type) {
				declared = append(declared, spec.Name.Name)
			}
		}
	}
	require.ElementsMatch(t, declared, slices.Concat(tested, strings.Split(neverTested, ", ")))
}
