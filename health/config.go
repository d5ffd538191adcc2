package health

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Config is the configuration of [New]. The zero Config works. A negative age limit disables its check.
type Config struct {
	// Every is how long a result is cached. Defaults to 5 s.
	Every time.Duration
	// Timeout is how long the store may take to answer. It must be shorter than the probe's. Defaults
	// to 800 ms, since Kubernetes waits for a second.
	Timeout time.Duration
	// Unready lists the kinds of trouble that make [Health.Ready] fail. By default, only an unavailable or unusable
	// store does.
	Unready []Kind

	// OutboxAge is how long a message may wait in the outbox. Defaults to 5 min.
	OutboxAge time.Duration
	// SweepAge is how long a part of the store may go without a sweep. Defaults to a day.
	SweepAge time.Duration
	// LetterAge is how long a new dead letter is reported as trouble. Older ones are ignored. Defaults to 15 min.
	LetterAge time.Duration
	// ParkedAge is how long an instance of a saga may wait for an operator. Defaults to 10 min.
	ParkedAge time.Duration
	// DueAge is how long an instance of a saga may be due and have no runner. Defaults to 5 min.
	DueAge time.Duration
	// TransactionAge is how long a transaction may be open. Defaults to an hour.
	TransactionAge time.Duration

	// Logger gets one entry with the cause when the store fails, and one when it recovers. Defaults to slog.Default at
	// the time of logging.
	Logger *slog.Logger
}

// Store is the part of a store that [Health] reads. The stores of oncebox implement it.
type Store interface {
	store.Watched
	// State is as in [store.Operator].
	State(ctx context.Context) (store.OutboxState, error)
}

// Health serves health probes for a store. It is safe for concurrent use and does not need to be closed.
type Health struct {
	store  Store
	roles  *roles.Store
	config Config

	answers *recent[Kind]
	wellAt  time.Time // last successful probe; guarded by answers.turn
	details *recent[[]Trouble]
	unused  logs.Outage // the store can't be used
	silent  logs.Outage // the store's state can't be read
}

// New returns the health probes of a process that uses st. The error names every invalid field of config.
//
// It logs a warning if st could be busy and is neither [store.Probing] nor [store.Advising], as behind a wrapper that
// hides these roles: a busy store then counts as unavailable.
func New(st Store, config Config) (*Health, error) {
	if st == nil {
		return nil, errors.New("new health: store: missing")
	}
	for _, one := range []struct {
		field *time.Duration
		usual time.Duration
	}{
		{&config.Every, 5 * time.Second}, {&config.Timeout, 800 * time.Millisecond},
		{&config.OutboxAge, 5 * time.Minute}, {&config.SweepAge, 24 * time.Hour}, {&config.LetterAge, 15 * time.Minute},
		{&config.ParkedAge, 10 * time.Minute}, {&config.DueAge, 5 * time.Minute}, {&config.TransactionAge, time.Hour},
	} {
		if *one.field == 0 {
			*one.field = one.usual
		}
	}
	var wrong []error
	if config.Every < 0 || config.Timeout < 0 {
		wrong = append(wrong, fmt.Errorf("Every, Timeout: %v, %v: one is negative", config.Every, config.Timeout))
	}
	for _, kind := range config.Unready {
		if !slices.Contains(kinds, kind) && !slices.Contains(ruled, kind) {
			wrong = append(wrong, fmt.Errorf("Unready: unknown kind %q", kind))
		}
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, fmt.Errorf("new health: %w", err)
	}
	config.Logger = logs.Or(config.Logger)
	h := &Health{store: st, roles: roles.Of(st), config: config}
	warnOfMissingRoles(h.roles, config.Logger)
	h.answers = newRecent(config, h.ask)
	h.details = newRecent(config, h.look)
	return h, nil
}
