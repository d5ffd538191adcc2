package calls_test

import (
	"context"
	"log/slog"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// runner is a saga's runner that works only when it is its turn, and the store as it sees it.
type runner struct {
	*process
	name   string // of the saga
	handed chan []store.TakenSaga
	rests  chan struct{}
	// warned holds the steps of whose calls it has warned.
	warned map[string]bool
}

func startRunner(h *history, name string, of saga.Runnable) *runner {
	r := &runner{process: h.process, name: name, handed: make(chan []store.TakenSaga), rests: make(chan struct{}, 1), warned: make(map[string]bool)}
	running, err := saga.NewRunner(r, saga.RunnerConfig{Concurrency: 1, MaxDeaths: 3, Logger: slog.New(warnings{r.warned})}, of)
	require.NoError(h, err)
	ended := make(chan error)
	go func() { ended <- running.Run(h.Context()) }()
	h.Cleanup(func() {
		close(r.handed)
		require.NoError(h, <-ended)
	})
	return r
}

// work lets the runner work on the instance until that has to wait. It reports whether the instance was due.
func (r *runner) work() (due bool) {
	for _, suspect := range []bool{false, true} {
		taken, err := r.backend.TakeSagas(r.of.Context(), store.SagaWanted{Name: r.name, Definition: 1, Suspect: suspect, Limit: 1, Lease: time.Minute})
		require.NoError(r.of, err)
		if len(taken) > 0 {
			r.of.tell("a runner takes the instance")
			r.handed <- taken
			<-r.rests
			r.dead = false
			return true
		}
	}
	return false
}

func (r *runner) TakeSagas(_ context.Context, wanted store.SagaWanted) ([]store.TakenSaga, error) {
	if wanted.Suspect {
		return nil, nil
	}
	return <-r.handed, nil
}

func (r *runner) ChangeSaga(ctx context.Context, lock store.SagaLock, change func(context.Context, store.Saga) (store.SagaChange, error)) (saved store.Saga, err error) {
	var made store.SagaChange
	err = r.write("ChangeSaga", func() (err error) {
		saved, err = r.backend.ChangeSaga(ctx, lock, func(ctx context.Context, found store.Saga) (_ store.SagaChange, err error) {
			made, err = change(ctx, found)
			return made, err
		})
		return err
	})
	r.of.tell("  %s %q, so it is %s at %q: %v", made.Event, made.Reason, made.State.Status, made.State.Step, err)
	if err != nil || saved.Status.Ended() || made.Timer != (store.SagaTimer{}) {
		r.rests <- struct{}{}
	}
	return saved, err
}

func (r *runner) PostponeSaga(ctx context.Context, taken store.TakenSaga, after time.Duration) error {
	defer func() { r.rests <- struct{}{} }()
	return r.write("PostponeSaga", func() error { return r.backend.PostponeSaga(ctx, taken, after) })
}

// warnings is a log that keeps the steps of the warnings that name calls.
type warnings struct{ steps map[string]bool }

func (warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (w warnings) WithAttrs([]slog.Attr) slog.Handler             { return w }
func (w warnings) WithGroup(string) slog.Handler                  { return w }

func (w warnings) Handle(_ context.Context, record slog.Record) error {
	said := make(map[string]string)
	for attr := range record.Attrs {
		said[attr.Key] = attr.Value.String()
	}
	if said["calls"] != "" {
		w.steps[said["step"]] = true
	}
	return nil
}
