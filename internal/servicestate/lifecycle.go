package servicestate

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

const (
	// lookEvery is how often a process looks for a change. If its pool is full, a look takes 2 s more.
	lookEvery = 1500 * time.Millisecond
	// ObeyedWithin is the time after a change from which every handler starts under it.
	ObeyedWithin = 5 * time.Second
)

const lifecycleRecord Record[Lifecycle] = NameLifecycle

// Lifecycle says which consumers are paused, and which rebuild another. It has its maps by the names of consumers. Its times are by the store's clock.
//
// Invariant: it is stored in JSON.
type Lifecycle struct {
	// Paused has the time at which each pause began.
	Paused map[string]time.Time `json:"paused,omitempty"`
	// Catching has the time up to which a consumer may be catching up, after a pause or in a rebuild.
	Catching map[string]time.Time `json:"catching_up,omitempty"`
	// Rebuilds are those that share their events with earlier consumers.
	Rebuilds map[string]Rebuild `json:"rebuilds,omitempty"`

	// Revision counts the changes.
	Revision int64 `json:"-"`
}

// Rebuild is a consumer that handles the messages of another once more.
type Rebuild struct {
	rebuild.Lineage
	// Joined is when it was entered into the state.
	Joined time.Time `json:"joined"`
	// Replaced means that it has gone on alone, and left no sign of what it has sent.
	Replaced bool `json:"replaced,omitempty"`
}

// LineageOf returns nil for a consumer that is no rebuild, and has none.
func (s Lifecycle) LineageOf(consumer string) (found *rebuild.Lineage) {
	if own, is := s.Rebuilds[consumer]; is {
		found = &own.Lineage
	}
	for _, later := range s.Rebuilds {
		switch {
		case !slices.Contains(later.Earlier, consumer):
		case found == nil:
			found = &rebuild.Lineage{Root: later.Root, Until: later.Until}
		case later.Until.IsZero(), !found.Until.IsZero() && later.Until.After(found.Until):
			found.Until = later.Until
		}
	}
	return found
}

// Spared returns the consumers whose backlog needs all their claims. Those of a rebuild and of its earlier consumers also tell
// each other what was sent.
func (s Lifecycle) Spared(now time.Time) []string {
	names := slices.Collect(maps.Keys(s.Paused))
	for name, one := range s.Rebuilds {
		if one.Until.IsZero() {
			names = append(append(names, name), one.Earlier...)
		}
	}
	for name, until := range s.Catching {
		if now.Before(until) {
			names = append(names, name)
		}
	}
	return names
}

// Spare keeps the claims of a consumer up to a time, unless they are kept for longer.
func (s Lifecycle) Spare(consumer string, until time.Time) {
	if until.After(s.Catching[consumer]) {
		s.Catching[consumer] = until.UTC()
	}
}

// LoadLifecycle reads the state. It is empty if the store lacks the role. The errors are those of [ReadLifecycle].
func LoadLifecycle(ctx context.Context, st *roles.Store) (Lifecycle, error) {
	if st.Lifecycle == nil {
		return Lifecycle{}, nil
	}
	return ReadLifecycle(ctx, st)
}

// ReadLifecycle returns the state, whose maps are not nil. Its errors include [store.ErrNoTables] and [store.ErrNoRights].
func ReadLifecycle(ctx context.Context, st *roles.Store) (Lifecycle, error) {
	state, revision, err := lifecycleRecord.Read(ctx, st)
	state.makeMaps()
	state.Revision = revision
	return state, err
}

func (s *Lifecycle) makeMaps() {
	if s.Paused == nil {
		s.Paused = make(map[string]time.Time)
	}
	if s.Catching == nil {
		s.Catching = make(map[string]time.Time)
	}
	if s.Rebuilds == nil {
		s.Rebuilds = make(map[string]Rebuild)
	}
}

// AwaitLifecycle returns when the state may have another revision, and reports false if ctx has ended. It shares the poll of an idle process.
func AwaitLifecycle(ctx context.Context, in store.Lifecycle, revision int64) bool {
	news, stop := in.WatchContract(ctx, NameLifecycle, revision, lookEvery)
	defer stop()
	if news == nil {
		return deadline.Sleep(ctx, lookEvery)
	}
	select {
	case <-news:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// ChangeLifecycle stores the state that edit leaves, if that differs. It begins again if another change was faster.
func ChangeLifecycle(ctx context.Context, st *roles.Store, edit func(Lifecycle)) (Lifecycle, error) {
	return changeLifecycle(ctx, st, edit, st.Contracts.SaveContract)
}

func changeLifecycle(ctx context.Context, st *roles.Store, edit func(Lifecycle), save saver) (Lifecycle, error) {
	state, revision, err := lifecycleRecord.change(ctx, st, save, func(s *Lifecycle) error {
		s.makeMaps()
		edit(*s)
		return nil
	})
	state.Revision = revision
	return state, err
}
