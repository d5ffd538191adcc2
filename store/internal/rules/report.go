package rules

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/store"
)

const (
	// ReportsKept is how long the report of a silent process is kept, unless it is its consumer's last.
	ReportsKept = 24 * time.Hour
	// ReportsCurrent is how much older than its consumer's last a report may be, and still count.
	ReportsCurrent = 10 * time.Minute
)

// Name tells consumers apart.
type Name struct {
	Name   string
	Shadow bool
}

// NameOf returns the name of a consumer.
func NameOf(consumer store.Consumer) Name { return Name{consumer.Name, consumer.Shadow} }

// Consumer is a registered consumer, with the longest retention that it has ever asked for.
type Consumer struct {
	store.Consumer
	// Since is when it was registered. Its claims are deleted up to Forgotten, and distrusted up to Distrusted.
	Since, Forgotten, Distrusted time.Time
}

// Cutoff is [store.Forgetting.Forgotten].
func (c Consumer) Cutoff() time.Time { return Latest(c.Forgotten, c.Distrusted) }

// ForgetUntil returns the time up to which the consumer's claims may be deleted.
func (c Consumer) ForgetUntil(all Reports, outage time.Duration, now time.Time) time.Time {
	progress := c.State(all).Progress
	if progress.After(now) {
		progress = now
	}
	if due := Latest(progress, now.Add(-outage)).Add(-c.Retention); due.After(c.Since) && due.After(c.Forgotten) {
		return due
	}
	return c.Forgotten
}

// ForgetUnder is ForgetUntil, unless the order spares the consumer.
func (c Consumer) ForgetUnder(order store.SweepOrder, all Reports, now time.Time) time.Time {
	if slices.Contains(strings.Split(order.Spare, "\n"), c.Name) {
		return c.Forgotten
	}
	return c.ForgetUntil(all, order.Outage, now)
}

// WithUnread returns the consumer as a sweeper must see it. last is when its latest letter without a key was stored, or zero. That may be a
// copy of any message whose claim existed then, so the retention counts twice for as long as the letter may be redriven.
func (c Consumer) WithUnread(last, now time.Time) Consumer {
	if now.Sub(last) < c.Retention {
		c.Retention += min(c.Retention, math.MaxInt64-c.Retention)
	}
	return c
}

// State returns what the reports say of the consumer. Of its current processes, the one that lags most counts.
func (c Consumer) State(all Reports) store.ConsumerState {
	state := store.ConsumerState{Consumer: c.Consumer, Since: c.Since, Forgotten: c.Cutoff()}
	if last := all.Last(c.Consumer); last != nil {
		state.SeenAt = last.At
	}
	for _, one := range all {
		if NameOf(one.Consumer) != NameOf(c.Consumer) || !one.At.After(state.SeenAt.Add(-ReportsCurrent)) {
			continue
		}
		if state.Progress = Earliest(state.Progress, one.Progress); !one.Stamp.IsZero() {
			state.Behind = max(state.Behind, one.At.Sub(one.Stamp))
		}
	}
	return state
}

// SortConsumers sorts by name, and a shadow after its real consumer.
func SortConsumers(all []store.ConsumerState) {
	slices.SortFunc(all, func(a, b store.ConsumerState) int {
		if a.Name == b.Name && a.Shadow != b.Shadow {
			return map[bool]int{false: -1, true: 1}[a.Shadow]
		}
		return cmp.Compare(a.Name, b.Name)
	})
}

// Report is a stored report.
type Report struct {
	store.Reported
	// Progress is the timestamp up to which the process has come.
	Progress time.Time
}

// CheckReport reports the first invalid field.
func CheckReport(told store.Report) error {
	switch {
	case told.Process == [16]byte{}:
		return errors.New("report consumer: Process: missing")
	case told.Consumer.Name == "":
		return errors.New("report consumer: Name: missing")
	case told.Consumer.Retention <= 0:
		return fmt.Errorf("report consumer: Retention: %v is not positive", told.Consumer.Retention)
	}
	return nil
}

// NewReport returns a report that arrives now. last is its consumer's last one, or nil. If messages have no timestamps,
// progress advances only while reports arrive, at double speed.
func NewReport(told store.Report, last *Report, now time.Time) Report {
	next := Report{store.Reported{Report: told, At: now, Skew: told.Clock.Sub(now)}, told.Stamp}
	switch {
	case !told.Stamp.IsZero():
	case last == nil:
		next.Progress = now
	default:
		next.Progress = Earliest(now, last.Progress.Add(2*min(now.Sub(last.At), 2*time.Minute)))
	}
	return next
}

// Reports are the stored reports, in any order.
type Reports []Report

// Last returns a consumer's last report, or nil.
func (all Reports) Last(of store.Consumer) (last *Report) {
	for i, one := range all {
		if NameOf(one.Consumer) == NameOf(of) && (last == nil || one.At.After(last.At)) {
			last = &all[i]
		}
	}
	return last
}

// Split returns the reports that are kept, newest first, and those that have expired.
func (all Reports) Split(now time.Time) (kept, expired []store.Reported) {
	ordered := slices.SortedFunc(slices.Values(all), func(a, b Report) int {
		return cmp.Or(b.At.Compare(a.At), bytes.Compare(a.Process[:], b.Process[:]))
	})
	seen := make(map[Name]bool)
	for _, one := range ordered {
		if name := NameOf(one.Consumer); !seen[name] || one.At.After(now.Add(-ReportsKept)) {
			seen[name], kept = true, append(kept, one.Reported)
		} else {
			expired = append(expired, one.Reported)
		}
	}
	return kept, expired
}

// Find is [store.ReportFinder.FindReports].
func (all Reports) Find(consumer string, which store.ReportSet, now time.Time) ([]store.Reported, error) {
	kept, _ := all.Split(now)
	kept = slices.DeleteFunc(kept, func(one store.Reported) bool { return consumer != "" && one.Consumer.Name != consumer })
	switch which {
	case store.ReportsAll:
		return kept, nil
	case store.ReportsCurrent:
		return currentOf(kept), nil
	case store.ReportsDistinct:
		return distinctOf(kept), nil
	}
	return nil, fmt.Errorf("list reports: unknown set of %d bytes", len(which))
}

func currentOf(all []store.Reported) []store.Reported {
	latest, ranLast := make(map[Name]time.Time), make(map[Name]*store.JobReport)
	for _, one := range all {
		name := NameOf(one.Consumer)
		latest[name] = Latest(latest[name], one.At)
		if job := one.Settings.Job; job != nil && (ranLast[name] == nil || job.Last.Ended.After(ranLast[name].Last.Ended)) {
			ranLast[name] = job
		}
	}
	return slices.DeleteFunc(all, func(one store.Reported) bool {
		name, job := NameOf(one.Consumer), one.Settings.Job
		return latest[name].Sub(one.At) >= ReportsCurrent && (job == nil || job != ranLast[name])
	})
}

func distinctOf(all []store.Reported) (distinct []store.Reported) {
	type alike struct {
		consumer Name
		settings store.Settings
	}
	seen := make(map[alike]bool)
	for _, one := range all {
		key := alike{NameOf(one.Consumer), one.Settings}
		if key.settings.Job, key.settings.Braking = nil, false; !seen[key] {
			seen[key], distinct = true, append(distinct, one)
		}
	}
	return distinct
}

// StillTended reports whether a consumer retries the deferred messages of a topic, given when it has last tended them and
// last reported; see [store.Deferring].
func StillTended(tended, reported time.Time) bool {
	return !tended.IsZero() && !reported.After(tended.Add(5*time.Minute))
}

// CheckRetirement validates an order for a store without streams.
func CheckRetirement(order store.RetireOrder) error {
	err := order.Validate()
	if len(order.Groups) > 0 {
		err = errors.New("Groups: this store has no streams")
	}
	if err != nil {
		return fmt.Errorf("retire consumer: %w", err)
	}
	return nil
}
