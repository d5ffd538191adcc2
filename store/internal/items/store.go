package items

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/clock"
)

// Config is what a store knows of its table, and what its user has chosen.
type Config struct {
	// Clock follows the server's.
	Clock *clock.Clock
	// Skew is how far the clocks of two processes may differ. Leases last so much longer.
	Skew time.Duration
	// VetEvery is how long a vetting holds.
	VetEvery time.Duration
	// Groups is how many groups there are, up to 256. It never changes for a table.
	Groups int
	// ItemBytes bounds the content of one item, and AnswerBytes an answer.
	ItemBytes, AnswerBytes int
	// AnswersApart gives each answer an item that expires with it. Otherwise only a large one has, or one that is kept for a shorter time.
	AnswersApart bool
	// OnLoss, unless nil, is called when the table no longer has a consumer that this process has seen in it.
	OnLoss func(ctx context.Context, consumer string)
	// MayForget means that the program accepts such a loss. Otherwise the store distrusts the consumer's claims.
	MayForget bool

	// Grace is how long claims are kept beyond their retention.
	Grace time.Duration
	// Encryption holds the keys, or is nil.
	Encryption store.AEAD
}

// MinGrace is the least Grace. A process knows for so long beforehand of claims that another lets expire.
const MinGrace = time.Minute

// Validate reports the user's fields that are invalid.
func (c Config) Validate() error {
	if c.Grace < MinGrace {
		return errors.Join(fmt.Errorf("Grace: %v is less than %v", c.Grace, MinGrace), seal.Check(c.Encryption))
	}
	return seal.Check(c.Encryption)
}

// Store has the roles that need no transaction with a handler. It runs nothing in the background.
type Store struct {
	table  Table
	config Config
	keys   seal.AEAD
	// anywhere means that a key finds its item whatever its group.
	anywhere bool

	vetted  atomic.Pointer[time.Time] // by this machine's clock
	vetting chan struct{}             // has room for the one caller that vets

	// owned are the items that this process owns, as it has last written them. unsure are the records that it may have settled.
	owned, unsure remembered
	turns         turns

	consumers sync.Map // of known, by rules.Name
	usage     sync.Map // of *usage, by the consumer's name
	floods    floods
	noted     lastNoted
	called    atomic.Pointer[calledPages]
}

// New returns a store on a table. It does no I/O.
func New(table Table, config Config) *Store {
	_, anywhere := table.(Queues)
	return &Store{table: table, config: config, keys: seal.Cached(config.Encryption), anywhere: anywhere, vetting: make(chan struct{}, 1)}
}

func (s *Store) now() time.Time { return s.config.Clock.Now() }

// do names an operation in its error, and reads the clock if need be.
func (s *Store) do(ctx context.Context, doing string, run func() error) (err error) {
	if s.config.Clock.IsStale() {
		err = s.table.ReadClock(ctx)
	}
	if err == nil {
		err = run()
	}
	return failed(doing, err)
}

func failed(doing string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", doing, err)
}

// vet comes before new work. Work that has begun may end on any server.
func (s *Store) vet(ctx context.Context) error {
	holds := func() bool { at := s.vetted.Load(); return at != nil && !clock.HasPassed(*at, s.config.VetEvery) }
	if holds() {
		return nil
	}
	select {
	case s.vetting <- struct{}{}:
		defer func() { <-s.vetting }()
	case <-ctx.Done():
		return fmt.Errorf("%w: %w", store.ErrUnavailable, ctx.Err())
	}
	if holds() {
		return nil
	}
	switch err := s.Check(ctx, store.UseService); {
	case err == nil, errors.Is(err, store.ErrUnavailable):
		return err
	default: // it is no message's fault
		return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
}

// Check refuses servers that can't keep the promises; see [store.Checking].
func (s *Store) Check(ctx context.Context, _ store.Use) error {
	if err := s.table.Vet(ctx); err != nil {
		s.vetted.Store(nil)
		return err
	}
	s.vetted.Store(new(time.Now()))
	return nil
}

// Ungranted returns nothing, since the store can't see the rights of others; see [store.Checking].
func (*Store) Ungranted(context.Context) ([]store.Ungranted, error) { return nil, nil }

// Probe returns nil if the store takes new work; see [store.Probing].
func (s *Store) Probe(ctx context.Context) error {
	if err := s.vet(ctx); err != nil {
		return failed("probe", err)
	}
	return failed("probe", s.table.ReadClock(ctx))
}

// Now returns the time by the server's clock; see [store.Base].
func (s *Store) Now(ctx context.Context) (now time.Time, err error) {
	err = s.do(ctx, "read clock", func() error {
		now = s.now()
		return nil
	})
	return now, err
}

// Classify tells failures of the store from those of a handler; see [store.Base].
func (*Store) Classify(err error) dedup.Class {
	class := dedup.ClassOf(err)
	if class != dedup.ClassPermanent && !errors.Is(err, store.ErrAborted) &&
		(errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, store.ErrConflict)) {
		return dedup.ClassInfrastructure
	}
	return class
}

// Encrypts reports whether new content is encrypted.
func (s *Store) Encrypts() bool { return seal.Encrypts(s.keys) }

// Bounds returns the largest answer, and the skew; see [store.Bounded].
func (s *Store) Bounds() store.Bounds {
	return store.Bounds{ValueBytes: s.config.AnswerBytes, Skew: s.config.Skew, SelfExpiring: true, Encryption: s.config.Encryption}
}

// MaxUnits returns 0, since a handler holds no connection; see [store.Limited].
func (*Store) MaxUnits() int { return 0 }

// MaxTimedRetention returns 0: there is no limit; see [store.Limited].
func (*Store) MaxTimedRetention() time.Duration { return 0 }

// AllInUse returns 0, since a handler holds no connection; see [store.Advising].
func (*Store) AllInUse() int { return 0 }

// Command returns the shell command for this kind of store; see [store.Advising].
func (*Store) Command(arguments ...string) string {
	return strings.Join(append([]string{"oncebox"}, arguments...), " ")
}
