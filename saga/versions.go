package saga

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/sagas/handle"
	"github.com/oncebox/oncebox/store"
)

// errForeign means that an instance's steps do not match this process's definition.
var errForeign = errors.New("instance does not fit definition")

// versions are the definitions of each saga that a process knows, by name; the newest is the last.
type versions map[string]history

type history []*definition

func versionsOf(sagas []Runnable) (versions, error) {
	known := make(versions)
	for _, one := range sagas {
		d := one.runnable()
		known[d.name] = append(known[d.name], d)
	}
	for name, all := range known {
		slices.SortFunc(all, func(a, b *definition) int { return cmp.Compare(a.version, b.version) })
		for i := 1; i < len(all); i++ {
			if all[i].version == all[i-1].version {
				return nil, fmt.Errorf("saga %s: version %d is given twice", name, all[i].version)
			}
		}
	}
	return known, nil
}

func (h history) newest() *definition { return h[len(h)-1] }

// of returns the definition for an instance: its own version, or else the newest, if the instance's steps so far are a
// prefix of it.
func (h history) of(found store.Saga) (*definition, error) {
	for _, one := range h {
		if one.version == found.Definition {
			return one, one.adopt(found.SagaState)
		}
	}
	newest := h.newest()
	if newest.version < found.Definition {
		return nil, fmt.Errorf("%w: it follows version %d, and %d is known", errNewer, found.Definition, newest.version)
	}
	return newest, newest.adopt(found.SagaState)
}

// of returns the definition for an instance.
func (v versions) of(found store.Saga) (*definition, error) {
	all := v[found.Name]
	if all == nil {
		return nil, fmt.Errorf("%w: saga %s is not known here", errNewer, found.Name)
	}
	return all.of(found)
}

// retentionOf returns that of a saga, or the longest of all if the name is not known.
func (v versions) retentionOf(name string) (longest time.Duration) {
	for other, all := range v {
		if other == name || v[name] == nil {
			longest = max(longest, all.newest().retention)
		}
	}
	return longest
}

// errNewer says that an instance follows a newer definition than those that are known. A service defers its messages, for any process to try.
var errNewer error = &handle.EarlyError{After: 2 * time.Second, Newer: true}

// adopt returns an error unless the instance's completed and current steps are a prefix of the definition.
func (d *definition) adopt(found store.SagaState) error {
	if found.Status.Ended() {
		return nil
	}
	names := make([]string, 0, len(found.Done)+1)
	for _, done := range d.plan.withGiven(found.Done) {
		names = append(names, done.Name)
	}
	if !found.Undoing {
		names = append(names, found.Step)
	}
	for i, name := range names {
		switch {
		case i >= len(d.plan):
			return fmt.Errorf("%w %d: it has no step %q", errForeign, d.version, name)
		case d.plan[i].Name != name:
			return fmt.Errorf("%w %d: step %d of the instance is %q, of the definition %q", errForeign, d.version, i+1, name, d.plan[i].Name)
		}
	}
	return nil
}

// longDue is how long an instance can be overdue before the missing runner is logged.
const longDue = time.Minute

// lookForNewer logs instances whose version is newer than this runner's and that no other runner takes, as after a
// deployment was rolled back. Any due instance makes the runner poll, so there is nothing new to find until polled says so.
func (r *Runner) lookForNewer(ctx context.Context, polled <-chan struct{}) error {
	if r.roles.Watched == nil {
		r.logUnwatched(ctx)
		return nil
	}
	for ctx.Err() == nil {
		settled := true
		for name, all := range r.known {
			first, err := r.store.ListSagas(ctx, name, store.SagasLive, 0, 1)
			if err != nil || len(first) > 0 && first[0].Definition > all.newest().version && !r.lookAfter(ctx, first[0]) {
				settled = false
				continue
			}
			r.logTakenUp(ctx, name)
		}
		deadline.Sleep(ctx, r.config.LookAgain)
		if settled {
			select {
			case <-polled:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// lookAfter reports whether another runner appears to be taking instances of a newer version. first is the next due.
func (r *Runner) lookAfter(ctx context.Context, first store.Saga) bool {
	view, err := r.roles.Watched.Overview(ctx)
	for _, one := range view.Consumers {
		if err == nil && one.Name == first.Name && one.Due > 0 && view.Now.Sub(one.DueAt) > longDue {
			r.logLeft(ctx, first, one)
			return false
		}
	}
	return err == nil
}
