package triage

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// ofProcesses finds a consumer that has no process, or else those of its processes that can't work. named has the IDs of those
// that are listed for another consumer.
func ofProcesses(name string, fact servicestate.Standing, now time.Time, named map[string]bool) (needs []Need) {
	if fact.IsDown(now) {
		return []Need{NoProcess.state(name, fact.Alive, Age(now.Sub(fact.Alive)))}
	}
	for _, one := range fact.Readers {
		switch since := Age(now.Sub(one.Seen)); {
		case named[one.ID]:
		case one.LacksBroker(now):
			named[one.ID] = true
			needs = append(needs, CutOff.state(name, one.Seen, one.Host, "has had no answer from the broker for "+since))
		case fact.Misses(one, now):
			named[one.ID] = true
			needs = append(needs, CutOff.state(name, one.Seen, one.Host, "has been silent for "+since+": it was killed, or can't reach the database"))
		}
	}
	return needs
}

// FindTraffic reads the counts of the last hour.
func (f *Facts) FindTraffic(ctx context.Context, st *roles.Store) (err error) {
	f.traffic, err = servicestate.LoadTraffic(ctx, st)
	return err
}

// Timeouts have risen if there were at least fewestTimeouts in the last minutes, and their share of the saga's events is several times
// that in the rest of the hour. Some sagas wait for events that need not come.
const fewestTimeouts, lastMinutes, timesAsMany = 3, 15, 3

func (f Facts) ofTimeouts() (needs []Need) {
	for _, series := range slices.Sorted(maps.Keys(f.traffic.Series)) {
		name, isSaga := strings.CutPrefix(series, servicestate.TrafficSaga)
		hour := f.traffic.HourOf(series, f.Whole.Now)
		all := hour.Sum()
		clear(hour[:servicestate.TrafficMinutes-lastMinutes])
		late := hour.Sum()
		shareOf := func(timeouts, others int64) float64 { return float64(timeouts) / float64(max(timeouts+others, 1)) }
		if isSaga && late.Failed >= fewestTimeouts && shareOf(late.Failed, late.Handled) > timesAsMany*shareOf(all.Failed-late.Failed, all.Handled-late.Handled) {
			needs = append(needs, RisingTimeouts.state(name, time.Time{}, late.Failed, lastMinutes, all.Failed-late.Failed, servicestate.TrafficMinutes-lastMinutes))
		}
	}
	return needs
}
