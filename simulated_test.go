package oncebox_test

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// simulation is a database and a broker in memory, which outlast their services. Use it inside synctest.
type simulation struct {
	t      *testing.T
	store  *memory.Store
	broker *consumertest.Broker
	log    lockedText
	// leased means that the service of booking calls a provider first.
	leased bool
}

// lockedText is a log that is safe for concurrent use.
type lockedText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *lockedText) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

type simulated = oncebox.Service[*memory.Tx]

var byAnn = repair.Order{Who: "ann", Why: "a test"}

func simulate(t *testing.T) *simulation {
	return &simulation{t: t, store: memory.New(), broker: new(consumertest.Broker)}
}

func (m *simulation) service() *simulated {
	return oncebox.New(oncebox.On(memory.Backend{Store: m.store}),
		oncebox.Config{Broker: m.broker, NoSignals: true, NoMetrics: true, Logger: slog.New(slog.NewTextHandler(&m.log, nil))})
}

// run returns when the service has run for a time, and has stopped.
func (m *simulation) run(s *simulated, length time.Duration) {
	m.t.Helper()
	ctx, stop := context.WithCancel(m.t.Context())
	defer time.AfterFunc(length, stop).Stop()
	require.NoError(m.t, s.Run(ctx))
}

func (m *simulation) forecasts() []store.Forecast {
	m.t.Helper()
	all, err := repair.ListLetters{}.Find(m.t.Context(), roles.Of(m.store), 100)
	require.NoError(m.t, err)
	return all
}

// do carries an action on dead letters out, and expects no refusal.
func (m *simulation) do(action interface {
	Do(context.Context, *roles.Store) (repair.LetterResult, error)
},
) {
	m.t.Helper()
	result, err := action.Do(m.t.Context(), roles.Of(m.store))
	require.NoError(m.t, err)
	require.Empty(m.t, result.Refused)
}

func only(one store.Forecast) repair.Letters { return repair.Letters{IDs: [][16]byte{one.Letter.ID}} }
