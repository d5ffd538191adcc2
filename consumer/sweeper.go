package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// Defaults of [SweeperConfig].
const (
	// DefaultOutage is longer than most brokers keep their messages.
	DefaultOutage = 30 * 24 * time.Hour
	// defaultSweepPause leaves disk time for other work.
	defaultSweepPause = 50 * time.Millisecond
)

// SweeperConfig is the configuration of a [Sweeper]. The zero value works.
type SweeperConfig struct {
	// Every is the time between two passes. Defaults to 10 min.
	Every time.Duration
	// Budget bounds one pass; the next resumes where it stopped. Defaults to Every.
	Budget time.Duration
	// Pause is the delay between the chunks of a pass, which are sized to take about half a second each.
	// Defaults to 50 ms; negative: none.
	Pause time.Duration
	// Outage is how long a consumer may be down or lagging without losing claims that its backlog needs.
	// Its claims are kept up to that much longer, and those of a paused consumer without a limit. Defaults to 30 days.
	Outage time.Duration
	// Tombstones is how long a leased consumer's expired record is kept without its answer, so that its key
	// is rejected as expired instead of treated as new. Defaults to 30 days; negative: not at all.
	Tombstones time.Duration
	// Letters is how long a dead letter is kept after it was last stored. It then goes as by `oncebox dead drop`: its
	// message is never handled, and later ones of a key that it holds go on. A letter whose outcome is unknown stays.
	// Defaults to for ever, since a letter is the only copy of its message.
	Letters time.Duration
	// Audit is how long an entry of the audit trail is kept. Defaults to for ever.
	Audit time.Duration
	// Published is as outbox.RelayConfig.KeepPublished, for an outbox whose relays don't run all the time. By default
	// it is left to the relays. Letters, Audit and Published need [store.Expiring], and the rights of [store.UseEraser].
	Published time.Duration
	// Streams is how long a message stays in the streams of Postgres as a broker: all in the store's database, as
	// [store.Streaming] says. It stays longer until every group has read it. Defaults to for ever.
	Streams time.Duration
	// Dry counts the rows that would be deleted, without deleting them.
	Dry bool
	// OnEvent is called after each chunk that is swept or fails. It must return quickly; a panic in it is
	// recovered and logged. Defaults to none.
	OnEvent func(context.Context, SweepEvent)
	// Logger receives a line when the passes of Run start failing and when they recover. Defaults to the
	// current slog.Default.
	Logger *slog.Logger
}

// SweepEvent is the result of sweeping one chunk, for metrics and progress reports.
type SweepEvent struct {
	// Part is the kind of data that was swept.
	Part store.SweepPart
	// Removed is the number of rows deleted since the last event, or counted in a dry run.
	Removed int64
	// Done reports whether the part is finished. If it is false and Err is nil, more chunks remain.
	Done bool
	// Err is the chunk's error, and Failures the number of consecutive failed chunks.
	Err      error
	Failures int
}

// Sweeper deletes expired claims, records, answers and sagas in small chunks. Any number of sweepers may run, in the
// consuming programs or elsewhere: only one at a time sweeps each part. A sweeper keeps running after errors.
type Sweeper struct {
	store    store.Sweeping
	roles    *roles.Store
	config   SweeperConfig
	clock    steadyClock
	rows     int // of the next piece
	failures int // in a row
	restores servicestate.RestoreWatch
}

// checkTimeout bounds the check of the store at the start.
const checkTimeout = 15 * time.Second

// NewSweeper returns a sweeper for st. The error lists every invalid field of config.
func NewSweeper(st store.Sweeping, config SweeperConfig) (*Sweeper, error) {
	if st == nil {
		return nil, errors.New("new sweeper: store: missing")
	}
	config.Every = cmp.Or(config.Every, defaults.SweepEvery)
	config.Budget = cmp.Or(config.Budget, config.Every)
	config.Pause = cmp.Or(config.Pause, defaultSweepPause)
	config.Outage = cmp.Or(config.Outage, DefaultOutage)
	config.Tombstones = cmp.Or(config.Tombstones, defaults.Tombstones)
	var wrong []error
	for field, value := range map[string]time.Duration{
		"Every": config.Every, "Budget": config.Budget, "Outage": config.Outage, "Letters": config.Letters, "Audit": config.Audit, "Published": config.Published,
		"Streams": config.Streams,
	} {
		if value < 0 {
			wrong = append(wrong, fmt.Errorf("%s: %v is negative", field, value))
		}
	}
	found := roles.Of(st)
	if found.Expiring == nil && max(config.Letters, config.Audit, config.Published) > 0 {
		wrong = append(wrong, errors.New("Letters, Audit, Published: the store lacks the role store.Expiring"))
	}
	if found.Streaming == nil && config.Streams > 0 {
		wrong = append(wrong, errors.New("Streams: the store lacks the role store.Streaming"))
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, fmt.Errorf("new sweeper: %w", err)
	}
	config.Tombstones = max(config.Tombstones, 0)
	if config.OnEvent == nil {
		config.OnEvent = func(context.Context, SweepEvent) {}
	}
	config.Logger = logs.Or(config.Logger)
	return &Sweeper{
		store: st, roles: found, config: config, clock: steadyClock{since: time.Now()}, rows: firstPiece,
	}, nil
}

// Run sweeps until ctx is done, then returns nil. Failures are logged, passed to OnEvent and retried.
func (s *Sweeper) Run(ctx context.Context) error {
	again := backoff.NewExponentialBackOff()
	again.InitialInterval, again.MaxInterval = time.Second, s.config.Every
	var outage logs.Outage
	s.checkStore(ctx)
	for ctx.Err() == nil {
		pause := s.config.Every
		_, err := s.Once(ctx)
		if ctx.Err() != nil {
			break
		}
		outage.Log(ctx, s.config.Logger, err, "sweeping fails: nothing is lost, and tables grow until it works again", "sweeping works again")
		if err == nil {
			again.Reset()
		} else {
			pause = min(pause, again.NextBackOff())
		}
		deadline.Sleep(ctx, pause)
	}
	return nil
}

// checkStore logs setup problems, such as missing privileges that are needed only once a day.
func (s *Sweeper) checkStore(ctx context.Context) {
	if s.roles.Checker == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if err := s.roles.Checker.Check(ctx, store.UseSweeper); err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrUnavailable) && !errors.Is(err, store.ErrNoTables) {
		s.config.Logger.ErrorContext(ctx, "sweeping fails in part until the store is set up for it; no restart is needed then", "error", err)
	}
}

// Once makes one pass within the budget, skipping parts that another sweeper holds. It returns the number
// of rows deleted from each part, or counted in a dry run. A failing part does not stop the pass; the error
// lists all that failed.
func (s *Sweeper) Once(ctx context.Context) (map[store.SweepPart]int64, error) {
	end := time.Now().Add(s.config.Budget)
	removed := make(map[store.SweepPart]int64)
	if restored, _ := s.restores.Held(ctx, s.roles); restored.NeedsOldClaims(time.Now()) { // an outage shows below
		return removed, nil
	}
	var failed []error
	for _, part := range s.parts() {
		err := s.sweep(ctx, part, end, removed)
		if ctx.Err() != nil {
			return removed, errors.Join(append(failed, ctx.Err())...)
		}
		if err != nil {
			failed = append(failed, fmt.Errorf("sweep %s: %w", part, err))
		}
	}
	return removed, errors.Join(failed...)
}

// limitOf returns the time limit of a part, or 0 if it has none.
func (s *Sweeper) limitOf(part store.SweepPart) time.Duration {
	return map[store.SweepPart]time.Duration{
		store.SweepLetters: s.config.Letters, store.SweepAudit: s.config.Audit, store.SweepPublished: s.config.Published, store.SweepStreams: s.config.Streams,
	}[part]
}

// parts begins with the letters, so that the claims that they kept go in the same pass.
func (s *Sweeper) parts() []store.SweepPart {
	limited := func(parts ...store.SweepPart) []store.SweepPart {
		return slices.DeleteFunc(parts, func(part store.SweepPart) bool { return s.limitOf(part) == 0 })
	}
	return slices.Concat(limited(store.SweepLetters), store.SweepParts(), limited(store.SweepAudit, store.SweepPublished, store.SweepStreams))
}

// The chunk size adapts to the previous chunk's duration, because a slow chunk blocks duplicates of the
// claims that it deletes. Below smallestPiece, round trips dominate.
const (
	firstPiece     = 50_000
	smallestPiece  = 20_000
	largestPiece   = 1_000_000
	wantedDuration = 500 * time.Millisecond
)

// sweep sweeps a part until it is done or the budget is spent.
func (s *Sweeper) sweep(ctx context.Context, part store.SweepPart, end time.Time, removed map[store.SweepPart]int64) error {
	for {
		began := time.Now()
		done, err := s.piece(ctx, part)
		if err != nil && ctx.Err() != nil {
			return err
		}
		if err != nil {
			s.failures++
			s.tell(ctx, SweepEvent{Part: part, Err: err, Failures: s.failures})
			return err
		}
		if done.Busy {
			return nil
		}
		s.failures = 0
		removed[part] += done.Removed
		s.tell(ctx, SweepEvent{Part: part, Removed: done.Removed, Done: done.Done})
		switch took := time.Since(began); {
		case s.limitOf(part) > 0: // its chunks have a fixed size
		case took > 2*wantedDuration:
			s.rows = max(s.rows/2, smallestPiece)
		case took < wantedDuration/2:
			s.rows = min(s.rows*2, largestPiece)
		}
		if done.Done || time.Now().After(end) {
			return nil
		}
		if s.config.Pause > 0 {
			deadline.Sleep(ctx, s.config.Pause)
		}
	}
}

// pieceTimeout ends a chunk that hangs.
const pieceTimeout = 5 * time.Minute

func (s *Sweeper) piece(ctx context.Context, part store.SweepPart) (store.Swept, error) {
	ctx, cancel := context.WithTimeout(ctx, pieceTimeout)
	defer cancel()
	if after := s.limitOf(part); after > 0 {
		order := store.ExpiryOrder{Part: part, After: after, Clock: s.clock.now(), Dry: s.config.Dry}
		if part == store.SweepStreams {
			return s.roles.Streaming.ExpireStreams(ctx, order)
		}
		done, err := s.roles.Expiring.Expire(ctx, order)
		return done.Swept, err
	}
	state, err := servicestate.LoadLifecycle(ctx, s.roles)
	if err != nil {
		return store.Swept{}, err
	}
	indefinite, err := servicestate.KeepingClaims(ctx, s.roles)
	if err != nil {
		return store.Swept{}, err
	}
	return s.store.Sweep(ctx, store.SweepOrder{
		Part: part, Rows: s.rows, Outage: s.config.Outage, Tombstones: s.config.Tombstones, Dry: s.config.Dry, Clock: s.clock.now(),
		Spare: strings.Join(append(state.Spared(s.clock.now()), indefinite...), "\n"),
	})
}

// tell calls OnEvent. A panic in it must not affect the sweeper.
func (s *Sweeper) tell(ctx context.Context, event SweepEvent) {
	defer func() {
		if recover() != nil {
			s.config.Logger.ErrorContext(ctx, "OnEvent panicked", "part", event.Part)
		}
	}()
	s.config.OnEvent(ctx, event)
}

// steadyClock is the process's wall clock without jumps. The store often runs on the same machine, so its
// clock jumps too.
type steadyClock struct {
	since  time.Time     // when the wall and monotonic clocks were read
	gained time.Duration // accepted lead of the wall clock over the monotonic clock
	jumped time.Duration // when a jump was detected, relative to since; 0 for none
}

// believedAfter gives an operator time to notice a wrong clock before a jump is accepted.
const believedAfter = 24 * time.Hour

func (c *steadyClock) now() time.Time {
	read := time.Now()
	return c.judge(read.Round(0), read.Sub(c.since))
}

// judge returns the earlier of the wall and monotonic times until a jump has lasted believedAfter. running
// is the monotonic time elapsed after c.since.
func (c *steadyClock) judge(wall time.Time, running time.Duration) time.Time {
	steady := c.since.Round(0).Add(running + c.gained)
	gained := wall.Sub(steady)
	switch {
	case gained.Abs() < age.Skew:
		c.jumped = 0
	case c.jumped == 0:
		c.jumped = running
	case running-c.jumped > believedAfter:
		c.gained, c.jumped = c.gained+gained, 0
		return wall
	}
	if gained < 0 {
		return wall
	}
	return steady
}
