package items

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// reportDoc is the latest report of a process, which expires, or a copy of its consumer's last, which stays.
type reportDoc struct {
	stored
	rules.Report
	IsLast bool
}

func (d *reportDoc) key() Key {
	of := "last"
	if !d.IsLast {
		of = hexOf(d.Process)
	}
	return Key{Name: "w" + hexOf(digest(d.Consumer.Name, fmt.Sprint(d.Consumer.Shadow), of))}
}

func (d *reportDoc) entries() []Entry { return []Entry{allReports.entry(d, rankOf(d.Consumer.Name))} }

func (d *reportDoc) until() time.Time {
	if d.IsLast {
		return time.Time{}
	}
	return d.At.Add(rules.ReportsKept)
}

func (d *reportDoc) fields(c *codec) {
	c.consumer(&d.Consumer)
	c.id(&d.Process)
	c.flags(&d.IsLast)
	c.times(&d.At, &d.Stamp, &d.Clock, &d.Progress)
	number(c, &d.Slowest)
	number(c, &d.Skew)
	number(c, &d.Link.Units)
	number(c, &d.Link.Unused)
	settings, _ := json.Marshal(d.Settings) // ReportConsumer has tried it
	if c.blob(&settings); c.reading {
		c.broken = json.Unmarshal(settings, &d.Settings) != nil || c.broken
	}
}

// usage counts a consumer's units in this process; see [store.Link].
type usage struct {
	units, unused atomic.Int64
	told          atomic.Bool
	thinned       atomic.Pointer[thinning]
}

func (s *Store) usageOf(consumer string) *usage {
	found, has := s.usage.Load(consumer)
	if !has {
		found, _ = s.usage.LoadOrStore(consumer, new(usage))
	}
	counts, _ := found.(*usage)
	return counts
}

// ReportConsumer stores a report; see [store.Watched].
func (s *Store) ReportConsumer(ctx context.Context, told store.Report) error {
	_, err := json.Marshal(told.Settings)
	if err = cmp.Or(rules.CheckReport(told), err); err != nil {
		return err
	}
	if _, err := s.register(ctx, told.Consumer); err != nil {
		return err
	}
	err = s.change(ctx, "report consumer", func(e *edit) error {
		next := &reportDoc{Report: rules.NewReport(told, nil, e.at), IsLast: true}
		before, err := load[reportDoc](ctx, e, next.key())
		if before != nil {
			next.Report = rules.NewReport(told, &before.Report, e.at)
		}
		counts := s.usageOf(told.Consumer.Name)
		next.Link = store.Link{Units: counts.units.Load(), Unused: counts.unused.Load()}
		e.set(next)
		e.set(&reportDoc{Report: next.Report})
		e.write.Hasty = true
		return err
	})
	if err == nil {
		s.thinReports(ctx, told)
	}
	return err
}

const (
	// newestKept is how many of its latest reports a consumer keeps, whatever they say.
	newestKept = 32
	// thinnedAtOnce fits into one write.
	thinnedAtOnce = 25
)

// thinning is when a process has last looked for needless reports.
type thinning struct {
	process [16]byte
	at      time.Time
}

// thinReports removes older reports that say nothing new, since each look reads them all. A function may run in hundreds of instances
// at once, and none of them says when it ends. A process does so with its first report, and then now and then. One whose report is
// removed while it runs soon sends the next.
func (s *Store) thinReports(ctx context.Context, told store.Report) {
	now, thinned := s.now(), &s.usageOf(told.Consumer.Name).thinned
	if last := thinned.Load(); last != nil && last.process == told.Process && now.Sub(last.at) < rules.ReportsCurrent {
		return
	}
	thinned.Store(&thinning{told.Process, now})
	docs, err := s.reportDocs(ctx, told.Consumer.Name)
	docs = needless(slices.DeleteFunc(docs, func(d *reportDoc) bool { return d.IsLast || rules.NameOf(d.Consumer) != rules.NameOf(told.Consumer) }))
	for some := range slices.Chunk(docs, thinnedAtOnce) {
		if err == nil { // otherwise the next look goes on
			err = s.change(ctx, "remove reports", func(e *edit) error {
				for _, seen := range some {
					if d, err := load[reportDoc](ctx, e, seen.key()); err != nil {
						return err
					} else if d != nil && d.At.Equal(seen.At) {
						e.remove(d)
					}
				}
				return nil
			})
		}
	}
}

// needless returns those of a consumer's reports that no reader misses. Beside the latest, readers need one for each of its
// settings, the one that lags most, and the last run of a job.
func needless(docs []*reportDoc) []*reportDoc {
	if len(docs) <= newestKept {
		return nil
	}
	slices.SortFunc(docs, func(a, b *reportDoc) int { return b.At.Compare(a.At) })
	current := slices.DeleteFunc(slices.Clone(docs), func(d *reportDoc) bool { return docs[0].At.Sub(d.At) >= rules.ReportsCurrent })
	needed := append(slices.Clone(docs[:newestKept]),
		slices.MinFunc(current, func(a, b *reportDoc) int { return a.Progress.Compare(b.Progress) }),
		slices.MaxFunc(current, func(a, b *reportDoc) int { return cmp.Compare(a.behind(), b.behind()) }),
		slices.MaxFunc(docs, func(a, b *reportDoc) int { return a.lastRun().Compare(b.lastRun()) }))
	seen := make(map[store.Settings]bool)
	return slices.DeleteFunc(docs, func(d *reportDoc) bool {
		settings := d.Settings
		settings.Job, settings.Braking = nil, false
		isFirst := !seen[settings]
		seen[settings] = true
		return isFirst || slices.Contains(needed, d)
	})
}

func (d *reportDoc) behind() time.Duration {
	if d.Stamp.IsZero() {
		return 0
	}
	return d.At.Sub(d.Stamp)
}

func (d *reportDoc) lastRun() time.Time {
	if d.Settings.Job == nil {
		return time.Time{}
	}
	return d.Settings.Job.Last.Ended
}

func (s *Store) reportDocs(ctx context.Context, consumer string) ([]*reportDoc, error) {
	span := under("")
	if consumer != "" {
		span = under(rankOf(consumer))
	}
	return all[reportDoc](ctx, s, allReports, span)
}

// reports returns those of a consumer, or of all, without the copies.
func (s *Store) reports(ctx context.Context, consumer string) (reports rules.Reports, err error) {
	docs, err := s.reportDocs(ctx, consumer)
	slices.SortFunc(docs, func(a, b *reportDoc) int { return b.At.Compare(a.At) })
	seen := make(map[Key]bool)
	for _, d := range docs {
		if d.IsLast = false; !seen[d.key()] {
			seen[d.key()], reports = true, append(reports, d.Report)
		}
	}
	return reports, err
}

// Reports returns the latest reports; see [store.Watched].
func (s *Store) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	if err := rules.CheckLimit("list reports", limit); err != nil {
		return nil, err
	}
	listed, err := s.FindReports(ctx, "", store.ReportsAll)
	return cut(listed, limit), err
}

// FindReports returns a set of reports; see [store.ReportFinder].
func (s *Store) FindReports(ctx context.Context, consumer string, which store.ReportSet) (found []store.Reported, err error) {
	err = s.do(ctx, "read reports", func() error {
		reports, err := s.reports(ctx, consumer)
		if err == nil {
			found, err = reports.Find(consumer, which, s.now())
		}
		return err
	})
	return found, err
}

// RetireJob declares a job out of use; see [store.Retiring]. It changes the reports one by one.
func (s *Store) RetireJob(ctx context.Context, name, who, why string) error {
	const doing = "retire job"
	if err := rules.CheckAuthor(doing, who, why); err != nil {
		return err
	}
	docs, err := s.reportDocs(ctx, name)
	docs = slices.DeleteFunc(docs, func(d *reportDoc) bool { return d.Consumer.Name != name || d.Settings.Job == nil })
	if err != nil || len(docs) == 0 {
		return failed(doing, cmp.Or(err, store.ErrNoJob))
	}
	if err := s.changeSettings(ctx, doing, docs, func(of *store.Settings) { of.Job.Retired = true }); err != nil {
		return err
	}
	return s.record(ctx, doing, store.TrailEntry{About: store.AboutClaim, Consumer: name, Verb: store.VerbRetire, Who: who, Why: why})
}

// changeSettings changes reports one by one, except those that were replaced since they were read.
func (s *Store) changeSettings(ctx context.Context, doing string, docs []*reportDoc, change func(*store.Settings)) error {
	for _, seen := range docs {
		err := s.change(ctx, doing, func(e *edit) error {
			d, err := load[reportDoc](ctx, e, seen.key())
			if d != nil && d.At.Equal(seen.At) {
				change(&d.Settings)
				e.put(d)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

var _ store.ConsumerRetiring = (*Store)(nil)

// Retriers returns none, since no message is deferred here; see [store.ConsumerRetiring].
func (*Store) Retriers(context.Context) ([]store.RetrierState, error) { return nil, nil }

// RetireConsumer declares a consumer out of use; see [store.ConsumerRetiring].
func (s *Store) RetireConsumer(ctx context.Context, order store.RetireOrder) error {
	const doing = "retire consumer"
	if err := rules.CheckRetirement(order); err != nil || order.Dry {
		return err
	}
	docs, err := s.reportDocs(ctx, order.Consumer)
	if err != nil {
		return failed(doing, err)
	}
	docs = slices.DeleteFunc(docs, func(d *reportDoc) bool { return d.Consumer.Name != order.Consumer })
	if err := s.changeSettings(ctx, doing, docs, func(of *store.Settings) { of.Retired = true }); err != nil {
		return err
	}
	return s.record(ctx, doing, store.TrailEntry{
		About: store.AboutClaim, Consumer: order.Consumer, Verb: store.VerbRetire, Who: order.Who, Why: order.Why, Detail: order.Detail,
	})
}

// Overview returns the state of the consumers; see [store.Watched]. It has no tables, sweeps and connections.
func (s *Store) Overview(ctx context.Context) (view store.Overview, err error) {
	err = s.do(ctx, "look at store", func() error {
		view.Now = s.now()
		consumers, err := all[consumerDoc](ctx, s, allConsumers, under(""))
		if err != nil {
			return err
		}
		reports, err := s.reports(ctx, "")
		view.Consumers = notNil(rules.Mapped(consumers, func(d *consumerDoc) store.ConsumerState { return d.at(view.Now).State(reports) }))
		rules.SortConsumers(view.Consumers)
		if err == nil {
			err = s.countLetters(ctx, view.Consumers)
		}
		if err != nil {
			return err
		}
		for _, one := range view.Consumers { // another process's clock may be ahead
			if latest := rules.Latest(one.SeenAt, one.LetterAt); latest.Sub(view.Now) < s.config.Skew {
				view.Now = rules.Latest(view.Now, latest)
			}
		}
		return s.countRecords(ctx, view.Consumers)
	})
	return view, err
}

// countLetters gives those of a shadow to its real consumer, if there is one.
func (s *Store) countLetters(ctx context.Context, states []store.ConsumerState) error {
	counts, err := s.countByRank(ctx, lettersByConsumer)
	for i := range states {
		if found, has := counts[rankOf(states[i].Name)]; has && (i == 0 || states[i].Name != states[i-1].Name) {
			states[i].Letters, states[i].LetterAt = found.count, timeOfFalling(found.head)
		}
	}
	return err
}

func (s *Store) countRecords(ctx context.Context, states []store.ConsumerState) error {
	named := make(map[rules.Name]*store.ConsumerState)
	for i := range states {
		named[rules.NameOf(states[i].Consumer)] = &states[i]
	}
	open, err := first[intent](ctx, s, openRecords, under(""), store.MaxCount, nil)
	now := s.now()
	for _, d := range open {
		if state := named[rules.NameOf(d.Record.Consumer)]; state != nil {
			d.Record.CountIn(state, now)
		}
	}
	return err
}

// State returns an outbox without anything in it, for what monitors any store; see [store.Operator].
func (*Store) State(context.Context) (store.OutboxState, error) { return store.OutboxState{}, nil }
