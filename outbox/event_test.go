package outbox_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// diary has a relay's events of some kinds, and the level and text of each line that it logs.
type diary struct {
	slog.Handler
	kinds []outbox.EventKind

	mu            sync.Mutex // guards the rest
	events, lines []string
}

func (d *diary) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelInfo }

func (d *diary) Handle(_ context.Context, line slog.Record) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprint(line.Level, " ", strings.TrimPrefix(line.Message, "outbox: ")))
	return nil
}

func (d *diary) note(_ context.Context, e outbox.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.Contains(d.kinds, e.Kind) {
		d.events = append(d.events, fmt.Sprint(e.Kind, " ", e.Count))
	}
}

// after lets time pass, and returns what was written since the last call.
func (d *diary) after(wait time.Duration) (events, lines []string) {
	time.Sleep(wait)
	synctest.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	events, lines, d.events, d.lines = d.events, d.lines, nil, nil
	return events, lines
}

// runWithDiary starts a relay with the default settings.
func runWithDiary(t *testing.T, st store.Outbox, sink outbox.Sink, kinds ...outbox.EventKind) *diary {
	t.Helper()
	d := &diary{Handler: slog.DiscardHandler, kinds: kinds}
	(&bed{t: t}).runOn(st, sink, func(c *outbox.RelayConfig) { *c = outbox.RelayConfig{OnEvent: d.note, Logger: slog.New(d)} })
	return d
}

func TestRelay_ReportsTheStartAndTheEndOfEachOutageOnce(t *testing.T) {
	t.Parallel()
	for _, outage := range []error{outbox.ErrOutage, outbox.ErrTopicOutage} {
		synctest.Test(t, func(t *testing.T) {
			st, sink := memory.New(), newMemorySink()
			d := runWithDiary(t, st, sink, outbox.EventOutage, outbox.EventRecovered, outbox.EventDead, outbox.EventPublished)
			for round := range 2 {
				sink.failWith(refusing("topic", outage))
				commitOne(t, st, round)
				events, lines := d.after(time.Minute)
				require.Equal(t, []string{"outage 0"}, events, outage)
				require.Equal(t, []string{"WARN messages can't be published; they wait, and no attempt is counted"}, lines, outage)

				sink.failWith(nil)
				events, lines = d.after(time.Minute)
				require.ElementsMatch(t, []string{"published 1", "recovered 0"}, events, outage)
				require.Equal(t, []string{"INFO messages are published again"}, lines, outage)
				require.Len(t, sink.messages(), round+1)
			}
		})
	}
}

func TestRelay_CountsWhatItPublishesParksAndGivesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, sink := memory.New(), newMemorySink()
		d := runWithDiary(t, st, sink, outbox.EventPublished, outbox.EventParked, outbox.EventDead, outbox.EventFailed, outbox.EventFenced)
		commitOne(t, st, 1)
		events, lines := d.after(time.Minute)
		require.Equal(t, []string{"published 1"}, events)
		require.Empty(t, lines)

		sink.failWith(refusing("topic", dedup.Permanent(errBroken)))
		commitOne(t, st, 2)
		events, lines = d.after(time.Minute)
		require.Equal(t, []string{"parked 1", "dead 1"}, events)
		require.Equal(t, []string{"WARN message is dead, and stays parked"}, lines)
	})
}

func TestRelay_LogsAMessageThatItParksForARetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, sink := memory.New(), newMemorySink()
		d := runWithDiary(t, st, sink, outbox.EventDead)
		sink.failWith(func(one store.Outgoing) error { return map[string]error{"bad": errBroken}[one.ID] })
		commit(t, st, 0, outbox.Message{Topic: "topic", ID: "bad"})
		for number := range 5 { // these show that the topic is not at fault
			time.Sleep(2 * time.Second)
			commitOne(t, st, 1+number)
		}
		events, lines := d.after(10 * time.Second)
		require.Empty(t, events)
		require.Contains(t, lines, "WARN message is refused, and is parked for a retry")
	})
}

// tidying is a store whose Tidy has given results, and then nothing to do. The zero result stands for a failure.
type tidying struct {
	*memory.Store
	results chan store.Tidied
}

func (s tidying) Tidy(context.Context) (store.Tidied, error) {
	done, given := <-s.results
	if given && done == (store.Tidied{}) {
		return done, errBroken
	}
	return done, nil
}

func TestRelay_ReportsWhatTidyingFindsAndGoesOnUntilAllIsEmptied(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := tidying{memory.New(), make(chan store.Tidied, 10)}
		for _, done := range []store.Tidied{{Full: 2}, {}, {}, {}, {Full: 2}, {Emptied: 1, Full: 1}, {Full: 1}, {Emptied: 1}} {
			st.results <- done
		}
		close(st.results)
		events, lines := runWithDiary(t, st, newMemorySink(), outbox.EventEmptied, outbox.EventFull, outbox.EventFailed).after(time.Minute)
		require.Equal(t, []string{"full 2", "failed 0", "failed 0", "failed 0", "full 2", "emptied 1", "full 1", "full 1", "emptied 1"}, events)
		require.Equal(t, []string{"WARN what was published can't be removed; the table grows", "INFO what was published is removed again"}, lines)
	})
}

// absent is a store that gives no lease before a time.
type absent struct {
	*memory.Store
	until time.Time
}

func (s absent) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	if time.Now().Before(s.until) {
		return store.Lease{}, store.ErrUnavailable
	}
	return s.Store.Lease(ctx, request)
}

func TestRelay_ReportsTheStartAndTheEndOfAnOutageOfItsDatabase(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := runWithDiary(t, absent{memory.New(), time.Now().Add(time.Minute)}, newMemorySink(), outbox.EventFailed)
		events, lines := d.after(time.Minute)
		require.InDelta(t, 64, len(events), 20, "it tries about once a second")
		require.Equal(t, []string{"WARN the relay can't use its database; messages wait"}, lines)
		_, lines = d.after(time.Minute)
		require.Equal(t, []string{"INFO the relay can use its database again"}, lines)
	})
}
