package repair

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Sweep deletes what is past its retention, once. Its durations are those of consumer.SweeperConfig. Zero is the command's
// default, and a negative one stands for the flag's value 0.
type Sweep struct {
	Outage, Tombstones, Budget         time.Duration
	Published, Letters, Audit, Streams time.Duration
	// Progress is told after each batch how many rows were removed in all parts. Optional.
	Progress func(at store.SweepPart, removed int64)
}

// Arguments implements [Action].
func (a Sweep) Arguments() []string {
	return commandLine{"sweep"}.duration("--outage", a.Outage).duration("--tombstones", a.Tombstones).duration("--budget", a.Budget).
		duration("--published", a.Published).duration("--letters", a.Letters).duration("--audit", a.Audit).duration("--streams", a.Streams)
}

// Swept is the result of [Sweep].
type Swept struct {
	// Parts is empty if the sweep could not begin.
	Parts []SweptPart
	// NoRights says why published messages were left to the relays, though the store could delete them. Optional.
	NoRights error
}

// SweptPart is what a sweep has done in one part.
type SweptPart struct {
	Part    store.SweepPart
	Removed int64
	End     SweepEnd
}

// SweepEnd says how the sweep of a part has ended.
type SweepEnd string

// The ends.
const (
	SweepDone   SweepEnd = "done"
	SweepMore   SweepEnd = "more" // the budget was over first
	SweepBusy   SweepEnd = "busy" // another sweeper has the part, or unpublished messages are among the old ones
	SweepFailed SweepEnd = "failed"
)

// Plan only counts the rows.
func (a Sweep) Plan(ctx context.Context, st *roles.Store) (Swept, error) { return a.run(ctx, st, true) }

// Do returns all parts even if some have failed, with the errors of [consumer.Sweeper.Once].
func (a Sweep) Do(ctx context.Context, st *roles.Store) (Swept, error) { return a.run(ctx, st, false) }

func (a Sweep) run(ctx context.Context, st *roles.Store, dry bool) (swept Swept, err error) {
	if err := needRole(st.Sweeping); err != nil {
		return swept, err
	}
	config := consumer.SweeperConfig{
		Dry: dry, Budget: a.Budget, Tombstones: a.Tombstones, Outage: max(cmp.Or(a.Outage, consumer.DefaultOutage), time.Nanosecond),
		Published: max(a.Published, 0), Letters: max(a.Letters, 0), Audit: max(a.Audit, 0), Streams: max(a.Streams, 0),
	}
	if a.Published == 0 && st.Expiring != nil {
		swept.NoRights = rightsToExpire(ctx, st)
		if swept.NoRights == nil {
			config.Published = defaults.KeepPublished
		}
	}
	ends := make(map[store.SweepPart]SweepEnd)
	config.OnEvent = a.follow(ends)
	sweeper, err := consumer.NewSweeper(struct {
		store.Sweeping
		roles.Carrier
	}{st.Sweeping, roles.Carry(st)}, config)
	if err != nil {
		return swept, err
	}
	removed, err := sweeper.Once(ctx)
	limits := map[store.SweepPart]time.Duration{
		store.SweepLetters: config.Letters, store.SweepAudit: config.Audit, store.SweepPublished: config.Published, store.SweepStreams: config.Streams,
	}
	for _, part := range append(store.SweepParts(), store.SweepLetters, store.SweepAudit, store.SweepPublished, store.SweepStreams) {
		if limit, ok := limits[part]; ok && limit == 0 {
			continue
		}
		swept.Parts = append(swept.Parts, SweptPart{Part: part, Removed: removed[part], End: cmp.Or(ends[part], SweepBusy)})
	}
	return swept, err
}

// follow returns the function that notes how each part ends, and tells the progress.
func (a Sweep) follow(ends map[store.SweepPart]SweepEnd) func(context.Context, consumer.SweepEvent) {
	var removed int64
	return func(_ context.Context, event consumer.SweepEvent) {
		switch {
		case event.Err != nil:
			ends[event.Part] = SweepFailed
		case event.Done:
			ends[event.Part] = SweepDone
		default:
			ends[event.Part] = SweepMore
		}
		removed += event.Removed
		if a.Progress != nil {
			a.Progress(event.Part, removed)
		}
	}
}

// rightsToExpire returns [store.ErrNoRights] if the login has the grants of neither a relay nor an eraser. Other errors are left to the sweep.
func rightsToExpire(ctx context.Context, st *roles.Store) error {
	if st.Check(ctx, store.UseRelay) == nil {
		return nil
	}
	if err := st.Check(ctx, store.UseEraser); errors.Is(err, store.ErrNoRights) {
		return err
	}
	return nil
}

// ShowSweeps finds when each part was swept last, and for whom the clean-up waits.
type ShowSweeps struct{}

// Arguments implements [Action].
func (ShowSweeps) Arguments() []string { return []string{"sweep", "status"} }

// Find reads only the facts that [triage.Facts.CleanUpWaits] needs. Their overview has the last sweeps.
func (ShowSweeps) Find(ctx context.Context, st *roles.Store) (facts triage.Facts, err error) {
	if err := needRole(st.Watched); err != nil {
		return facts, err
	}
	if facts.Whole, err = st.Watched.Overview(ctx); err != nil {
		return facts, err
	}
	if facts.Deferrals, err = triage.DeferralsOf(ctx, st); err != nil && !errors.Is(err, store.ErrNoRights) { // as for a sweeper's role
		return facts, err
	}
	if facts.Waits, err = triage.StreamWaitsOf(ctx, st); err != nil {
		return facts, err
	}
	if facts.Pauses, err = triage.PausesOf(ctx, st, facts.Whole); err != nil {
		return facts, err
	}
	return facts, nil
}
