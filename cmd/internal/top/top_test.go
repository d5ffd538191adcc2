package top

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

var billing = store.Consumer{Name: "billing", Retention: 24 * time.Hour}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

// calm is a look at a store in which nothing needs attention.
func calm() look {
	return look{
		Whole: store.Overview{
			Now: noon, Connections: 3, MaxConnections: 100,
			Consumers: []store.ConsumerState{{Consumer: billing, Since: noon.Add(-24 * time.Hour), SeenAt: noon.Add(-time.Minute), Behind: time.Second}},
			Tables:    []store.TableState{{Name: "claims", Inserted: 100}, {Name: "records", Inserted: 10}, {Name: "outbox", Inserted: 7}},
			Sweeps:    []store.SweepState{{Part: store.SweepClaims, DoneAt: noon.Add(-time.Minute)}},
		},
		Outbox:  store.OutboxState{Relays: 1, Buckets: []store.BucketState{{Owned: true, Oldest: time.Second}}},
		Reports: []store.Reported{{At: noon, Report: store.Report{Process: [16]byte{1}, Consumer: billing}, Link: store.Link{Units: 60}}},
	}
}

func TestTop_RatesComeFromTwoLooks(t *testing.T) {
	t.Parallel()
	var w watch
	first := w.view(calm())
	require.Nil(t, first.Claims)
	require.Contains(t, first.text(), "claims -/s")
	require.Contains(t, first.text(), "nothing needs attention")

	later := calm()
	later.Whole.Now = noon.Add(10 * time.Second)
	later.Whole.Tables[0].Inserted, later.Whole.Tables[1].Inserted = 150, 60
	second := w.view(later)
	require.EqualValues(t, 10, *second.Claims)
	require.EqualValues(t, 0, *second.Messages)
	require.Nil(t, second.Consumers[0].Claims, "its process has not reported again")

	later.Whole.Now = noon.Add(time.Minute)
	later.Reports[0].At, later.Reports[0].Link.Units = later.Whole.Now, 360
	other := later.Reports[0]
	other.Process = [16]byte{2}
	later.Reports = append(later.Reports, other)
	require.EqualValues(t, 5, *w.view(later).Consumers[0].Claims)

	later.Whole.Tables[0].Inserted = 0 // the server has lost its statistics
	require.Nil(t, w.view(later).Claims)
}

func TestTop_MarksWhatNeedsAttentionAndNamesACommand(t *testing.T) {
	t.Parallel()
	for says, spoil := range map[string]func(*look){
		"billing: 2 dead letters":                                   func(l *look) { l.Whole.Consumers[0].Letters = 2 },
		"billing: 3 records with an unknown outcome":                func(l *look) { l.Whole.Consumers[0].Stuck, l.Whole.Consumers[0].Unresolved = 1, 2 },
		"billing: 1 parked saga":                                    func(l *look) { l.Whole.Consumers[0].Parked = 1 },
		"billing: is behind by 16m0s":                               func(l *look) { l.Whole.Consumers[0].Behind = 16 * time.Minute },
		"outbox: messages wait for 1s, and no relay is alive":       func(l *look) { l.Outbox.Relays = 0 },
		"outbox: a message has waited for 2m0s":                     func(l *look) { l.Outbox.Buckets[0].Oldest = 2 * time.Minute },
		"relay: 4 messages that can't be published":                 func(l *look) { l.Blocked = 4 },
		"relay: 5 dead messages of the outbox":                      func(l *look) { l.Outbox.Dead = 5 },
		"clean-up: claims were never swept":                         func(l *look) { l.Whole.Sweeps[0].DoneAt = time.Time{} },
		"clean-up: claims were not swept for 2h0m0s":                func(l *look) { l.Whole.Sweeps[0].DoneAt = noon.Add(-2 * time.Hour) },
		"database: a transaction has been open for 1h0m0s, and kee": func(l *look) { l.Whole.OldestTransaction = time.Hour },
	} {
		t.Run(says, func(t *testing.T) {
			t.Parallel()
			seen := calm()
			spoil(&seen)
			var w watch
			view := w.view(seen)
			require.Len(t, view.Needs, 1)
			require.Contains(t, view.text(), "\n"+attention+" "+says)
			require.Regexp(t, `^oncebox \w`, view.Needs[0].Next)
			if strings.HasPrefix(says, "billing") {
				require.Contains(t, view.text(), attention+"  billing")
			}
		})
	}
}

// flaky is a store of which every other look fails.
type flaky struct {
	store.Watched
	looks int
	drawn func() bool
	stop  context.CancelFunc
}

func (f *flaky) Overview(context.Context) (store.Overview, error) {
	if f.drawn() {
		f.stop()
	}
	if f.looks++; f.looks%2 == 0 {
		return store.Overview{}, errors.New("server is gone")
	}
	return calm().Whole, nil
}

func (f *flaky) State(context.Context) (store.OutboxState, error) { return calm().Outbox, nil }

func (f *flaky) Reports(context.Context, int) ([]store.Reported, error) { return calm().Reports, nil }

func TestTop_GoesOnWhenALookFailsAndLeavesTheTerminalAsItWas(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var out bytes.Buffer
	st := &flaky{stop: cancel, drawn: func() bool { return strings.Count(out.String(), "server is gone") == 2 }}
	require.NoError(t, top(ctx, roles.Of(st), screen{Page: cli.Page{Out: &out}, terminal: true}, topFlags{every: time.Millisecond}))
	text := out.String()
	require.True(t, strings.HasPrefix(text, openScreen))
	require.True(t, strings.HasSuffix(text, closeScreen))
	require.Contains(t, text, marked+attention+" the last refresh failed: server is gone")
	require.Contains(t, text[strings.LastIndex(text, newFrame):], "billing")
}

func TestTop_FitsIntoEightyColumnsWhileThereAreNoSagas(t *testing.T) {
	t.Parallel()
	seen := calm()
	seen.Whole.Consumers[0].Letters = 1
	var w watch
	rows := func() (longest int) {
		for line := range strings.Lines(w.view(seen).text()) {
			if strings.HasPrefix(strings.TrimPrefix(line, attention), "  ") {
				longest = max(longest, len(line))
			}
		}
		return longest
	}
	require.Less(t, rows(), 80)
	require.NotContains(t, w.view(seen).text(), "PARKED")
	seen.Whole.Consumers[0].Sagas = 1
	require.Contains(t, w.view(seen).text(), "PARKED")
}

func TestTop_ConsumerThatHasCaughtUpAndRestsIsNotBehind(t *testing.T) {
	t.Parallel()
	seen := calm()
	seen.Whole.Consumers[0].Behind, seen.Whole.Consumers[0].SeenAt = time.Hour, noon.Add(-time.Minute)
	var w watch
	require.Len(t, w.view(seen).Needs, 1)
	seen.Whole.Consumers[0].SeenAt = noon.Add(-5 * time.Minute)
	require.Contains(t, w.view(seen).text(), "nothing needs attention")
	require.NotContains(t, w.view(seen).text(), attention)
}

func TestStuck_ListsWhatTopMarks(t *testing.T) {
	t.Parallel()
	at := time.Unix(1_000_000, 0)
	now := look{
		Whole: store.Overview{
			Now: at, OldestTransaction: time.Hour, Sweeps: []store.SweepState{{Part: store.SweepClaims}},
			Consumers: []store.ConsumerState{{Consumer: store.Consumer{Name: "billing"}, Letters: 2, Behind: time.Hour, SeenAt: at}},
		},
		Outbox: store.OutboxState{Relays: 1, Buckets: []store.BucketState{{Oldest: time.Hour}}},
	}
	marked, listed := new(watch).view(now).Needs, waiting(now)
	require.Len(t, marked, 5)
	require.Len(t, listed, len(marked))
	for i, one := range listed {
		require.Contains(t, marked[i].What, one.What)
	}
}
