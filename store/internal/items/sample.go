package items

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// A function may run in hundreds of instances, and each leaves a report. So a consumer has a sample, which names the few reports
// that stand for all. A report enters the sample in the write that stores it. Those that were left out come back in a review.
//
// Earlier releases keep no sample. Their reports show by the revision of the consumer's last one, and all reports are then
// read until the next review.

const (
	// crowd is the most reports of a consumer that are read without asking its sample.
	crowd = 32
	// reviewEvery is how often one of a consumer's processes compares the sample with all reports.
	reviewEvery = time.Minute
	// leaders is how many reports a sample has for each measure, since some are replaced before the next review.
	leaders = 4
	// endedKept is how many reports of ended processes a review keeps beside the sample.
	endedKept = 16
	// removedAtOnce fits into one write.
	removedAtOnce = 25

	// sampling is set in the revision of a consumer's last report, if its writer has kept the sample up to date.
	sampling = 1 << 62
)

// The measures of a report. Readers look for the greatest value of each.
const (
	byLag = iota
	byLeastProgress
	bySlowestRun
	bySkew
	byLastJobRun
	measures
)

// sampled is what a sample knows of a report.
type sampled struct {
	Process  [16]byte
	Settings [16]byte // a digest of those that tell deployments apart
	At       time.Time
	// Measures are coarse, so that most reports change no sample, and processes rarely compete for it.
	Measures [measures]int64
}

func sampledOf(d *reportDoc) sampled {
	settings := d.Settings
	settings.Job, settings.Braking = nil, false
	encoded, _ := json.Marshal(settings) // only a job's times can fail
	one := sampled{Process: d.Process, Settings: digest(string(encoded)), At: d.At}
	one.Measures[byLeastProgress] = -d.Progress.Unix()
	one.Measures[bySlowestRun] = int64(d.Slowest / time.Second)
	one.Measures[bySkew] = int64(d.Skew.Abs() / time.Second)
	if !d.Stamp.IsZero() {
		one.Measures[byLag] = int64(d.At.Sub(d.Stamp) / time.Second)
	}
	if d.Settings.Job != nil {
		one.Measures[byLastJobRun] = d.Settings.Job.Last.Ended.UnixMicro()
	}
	return one
}

// sampleDoc is the sample of a consumer. It never expires.
type sampleDoc struct {
	stored
	Consumer store.Consumer
	Reports  []sampled
	// Reviewed is when the last review began.
	Reviewed time.Time
	// Missed is the revision of an earlier release's report that no review has followed, or 0.
	Missed int64
}

func sampleKey(rank string, shadow bool) Key { return Key{Name: fmt.Sprint("y", rank, shadow)} }

func (d *sampleDoc) key() Key { return sampleKey(rankOf(d.Consumer.Name), d.Consumer.Shadow) }

func (d *sampleDoc) fields(c *codec) {
	c.consumer(&d.Consumer)
	c.times(&d.Reviewed)
	number(c, &d.Missed)
	each(c, &d.Reports, func(one *sampled, c *codec) {
		c.id(&one.Process)
		c.id(&one.Settings)
		c.times(&one.At)
		for i := range one.Measures {
			number(c, &one.Measures[i])
		}
	})
}

func (d *sampleDoc) has(process [16]byte) bool {
	return slices.ContainsFunc(d.Reports, func(one sampled) bool { return one.Process == process })
}

// add merges reports into the sample. It keeps the newest with each of the settings, and the leaders of each measure, whose
// processes it returns. Of equal reports the older leads.
func (d *sampleDoc) add(now time.Time, reports ...sampled) (leading map[[16]byte]bool) {
	all := slices.Concat(reports, d.Reports)
	slices.SortStableFunc(all, func(a, b sampled) int { return b.At.Compare(a.At) })
	processes := make(map[[16]byte]bool)
	all = slices.DeleteFunc(all, func(one sampled) bool {
		replaced := processes[one.Process]
		processes[one.Process] = true
		return replaced || now.Sub(one.At) >= rules.ReportsKept
	})
	leading = make(map[[16]byte]bool)
	for measure := range measures {
		ranked := slices.DeleteFunc(slices.Clone(all), func(one sampled) bool {
			return one.Measures[measure] == 0 || measure != byLastJobRun && all[0].At.Sub(one.At) >= rules.ReportsCurrent
		})
		slices.SortFunc(ranked, func(a, b sampled) int {
			return cmp.Or(cmp.Compare(b.Measures[measure], a.Measures[measure]), a.At.Compare(b.At))
		})
		for _, one := range cut(ranked, leaders) {
			leading[one.Process] = true
		}
	}
	settings := make(map[[16]byte]bool)
	d.Reports = slices.DeleteFunc(all, func(one sampled) bool {
		hasNewer := settings[one.Settings]
		settings[one.Settings] = true
		return hasNewer && !leading[one.Process]
	})
	return leading
}

// enter adds a new report, and reports whether the sample must be stored. previous is the consumer's last report so far, or nil.
// A report need not be stored here for being the newest, since readers get the copy of the last one too.
func (d *sampleDoc) enter(report, previous *reportDoc) (changed bool) {
	added := []sampled{sampledOf(report)}
	changed = previous == nil || d.has(report.Process)
	if previous != nil {
		added = append(added, sampledOf(previous))
		changed = changed || added[0].Settings != added[1].Settings
		if previous.revision&sampling == 0 || d.revision == 0 {
			d.Missed, changed = previous.revision, true
		}
	}
	return d.add(report.At, added...)[report.Process] || changed
}

// markSampling sets [sampling] in the change that was added last.
func (e *edit) markSampling() { e.write.Changes[len(e.write.Changes)-1].Revision |= sampling }

// review compares a consumer's sample with all its reports, and removes those of ended processes that say nothing new. missed is
// the sample's Missed beforehand.
func (s *Store) review(ctx context.Context, consumer store.Consumer, missed int64) error {
	docs, err := s.reportDocs(ctx, consumer.Name)
	if err != nil || missed == 0 && len(docs) <= endedKept {
		return err
	}
	docs = slices.DeleteFunc(docs, func(d *reportDoc) bool { return d.IsLast || rules.NameOf(d.Consumer) != rules.NameOf(consumer) })
	reports := rules.Mapped(docs, sampledOf)
	var sample *sampleDoc
	err = s.change(ctx, "review reports", func(e *edit) (err error) {
		sample, err = load[sampleDoc](ctx, e, sampleKey(rankOf(consumer.Name), consumer.Shadow))
		if sample == nil {
			return err
		}
		sample.add(e.at, reports...)
		if sample.Missed == missed {
			sample.Missed = 0
		}
		e.put(sample)
		e.write.Hasty = true
		return nil
	})
	if err != nil || sample == nil {
		return err
	}
	now := s.now()
	ended := slices.DeleteFunc(docs, func(d *reportDoc) bool { return sample.has(d.Process) || now.Sub(d.At) <= rules.ReportsCurrent })
	slices.SortFunc(ended, newestFirst)
	for some := range slices.Chunk(ended[min(endedKept, len(ended)):], removedAtOnce) {
		e := &edit{Store: s, write: Write{Hasty: true}}
		for _, d := range some {
			e.remove(d)
		}
		if err := e.commit(ctx); err != nil {
			return err
		}
	}
	return nil
}

// sampleKeys returns the keys of the reports that stand for all those of a rank, which a consumer shares with its shadow. It returns
// none if a sample is incomplete. With everyProcess, it also returns none while processes may be running.
func (s *Store) sampleKeys(ctx context.Context, rank string, everyProcess bool) (keys []Key, err error) {
	samples, err := decodedAll[sampleDoc](s.table.Get(ctx, sampleKey(rank, false), sampleKey(rank, true)))
	if err != nil || len(samples) == 0 {
		return nil, err
	}
	name := samples[0].Consumer.Name
	lasts, err := decodedAll[reportDoc](s.table.Get(ctx, lastReportKey(store.Consumer{Name: name}), lastReportKey(store.Consumer{Name: name, Shadow: true})))
	if err != nil {
		return nil, err
	}
	for _, last := range lasts {
		keys = append(keys, last.key())
		silence := s.now().Sub(last.At)
		if silence > rules.ReportsKept { // all others have expired
			continue
		}
		i := slices.IndexFunc(samples, func(d *sampleDoc) bool { return rules.NameOf(d.Consumer) == rules.NameOf(last.Consumer) })
		complete := i >= 0 && samples[i].Missed == 0 && last.revision&sampling != 0
		if !complete || everyProcess && silence <= rules.ReportsCurrent {
			return nil, nil
		}
		for _, one := range samples[i].Reports {
			keys = append(keys, reportKey(last.Consumer, hexOf(one.Process)))
		}
	}
	return keys, nil
}

// reportKeys returns the keys of the reports in a span. For a consumer with a crowd of them, it takes the sampleKeys if there are any.
func (s *Store) reportKeys(ctx context.Context, span Span, everyProcess bool) (keys []Key, err error) {
	span.Limit = readAtOnce
	counts := make(map[string]int)
	for more := true; more && span.From < span.To; {
		groups, err := s.table.List(ctx, allReports, span)
		if err != nil {
			return nil, err
		}
		more = len(groups[0]) >= span.Limit
		for _, text := range groups[0] {
			if text < span.From { // the sample stands for it
				continue
			}
			rank := text[:len(rankOf(""))]
			keys, span = append(keys, listed{text: text}.key()), span.after(text)
			counts[rank]++
			if counts[rank] != crowd+1 {
				continue
			}
			sample, err := s.sampleKeys(ctx, rank, everyProcess)
			if err != nil {
				return nil, err
			}
			if len(sample) > 0 {
				keys, span.From = append(keys[:len(keys)-counts[rank]], sample...), rank+last
			}
		}
	}
	return keys, nil
}
