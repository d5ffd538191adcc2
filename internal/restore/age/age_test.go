package age_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/internal/servicestate"
)

const week = 7 * 24 * time.Hour

func ago(length time.Duration) time.Time {
	return time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC).Add(-length)
}

// A store was restored an hour ago, unless a case says otherwise. Its replay has ended half an hour ago.
func stores() (never, open, ended, distrusted age.Cutoffs) {
	never = age.Cutoffs{Now: ago(0), Retention: week, Sweeps: true, Swept: ago(week)}
	open, ended, distrusted = never, never, never
	open.Restore = servicestate.Restore{Until: ago(time.Hour), Open: true}
	ended.Restore = servicestate.Restore{Until: ago(time.Hour), Ended: ago(30 * time.Minute)}
	distrusted.Distrusted, distrusted.Swept = ago(time.Hour), ago(time.Hour)
	return never, open, ended, distrusted
}

func TestDoubt_OfEachKindOfWork(t *testing.T) {
	t.Parallel()
	never, open, ended, distrusted := stores()
	const n, s, l = age.New, age.Swept, age.Lost
	for name, c := range map[string]struct {
		times                          age.Times
		never, open, ended, distrusted age.Kind
	}{
		"a new message of a log":                  {age.Times{Stamp: ago(0), Replayable: true}, n, n, n, n},
		"a new message of a queue":                {age.Times{Stamp: ago(0)}, n, l, n, n},
		"one of a queue from during the replay":   {age.Times{Stamp: ago(45 * time.Minute)}, n, l, l, n},
		"a message from before the restore":       {age.Times{Stamp: ago(2 * time.Hour), Replayable: true}, n, l, l, l},
		"one from within the skew after it":       {age.Times{Stamp: ago(time.Hour - 59*time.Second), Replayable: true}, n, l, l, l},
		"one from beyond the skew":                {age.Times{Stamp: ago(time.Hour - age.Skew), Replayable: true}, n, n, n, n},
		"one from within the skew of the sweep":   {age.Times{Stamp: ago(week - 59*time.Second), Replayable: true}, s, l, l, l},
		"one from beyond the skew of the sweep":   {age.Times{Stamp: ago(week - age.Skew), Replayable: true}, n, l, l, l},
		"a new event with an old cause":           {age.Times{Stamp: ago(0), Replayable: true, Origin: ago(2 * time.Hour)}, n, l, l, n},
		"an event of a queue with a new cause":    {age.Times{Stamp: ago(0), Origin: ago(time.Minute)}, n, n, n, n},
		"a new message in a batch with an old":    {age.Times{Stamp: ago(0), Replayable: true, Around: ago(2 * time.Hour)}, n, n, n, n},
		"the redrive of a letter from before":     {age.Times{Stamp: ago(0), Replayable: true, Failed: ago(2 * time.Hour)}, n, l, l, n},
		"a retry from the backup":                 {age.Times{Deferred: ago(2 * time.Hour)}, n, l, l, n},
		"a retry from after the end":              {age.Times{Deferred: ago(time.Minute)}, n, l, n, n},
		"work that shows no age":                  {age.Times{}, n, l, n, n},
		"a call with an old cause":                {age.Times{Origin: ago(2 * time.Hour), Around: ago(2 * time.Hour)}, n, l, l, l},
		"a call with an old key":                  {age.Times{Key: ago(2 * time.Hour)}, n, l, l, l},
		"a call with a new key":                   {age.Times{Key: ago(time.Minute)}, n, n, n, n},
		"a call with a record from before":        {age.Times{Recorded: ago(2 * time.Hour)}, n, l, l, l},
		"a dated call with a record from before":  {age.Times{Stamp: ago(0), Replayable: true, Recorded: ago(2 * time.Hour)}, n, n, n, n},
		"a call whose key is older than a sweep":  {age.Times{Key: ago(2 * week)}, n, l, l, l},
		"a call that was sent before the cutoffs": {age.Times{Stamp: ago(2 * week), Replayable: true}, s, l, l, l},
	} {
		var got []age.Kind
		for _, cutoffs := range []age.Cutoffs{never, open, ended, distrusted} {
			doubt := cutoffs.Doubt(c.times)
			got = append(got, doubt.Kind)
			if !cutoffs.NeedsDistrusted(c.times) {
				cutoffs.Distrusted = ago(0)
				assert.Equal(t, doubt, cutoffs.Doubt(c.times), "%s: a cutoff that is not read must not matter", name)
			}
		}
		assert.Equal(t, []age.Kind{c.never, c.open, c.ended, c.distrusted}, got, name)
	}
}

func TestDoubt_NamesTheLaterCutoff_AndWhatIsOlderThanItsRetention(t *testing.T) {
	t.Parallel()
	_, cutoffs, _, _ := stores()
	assert.Equal(t, age.Doubt{Kind: age.Lost, Until: ago(time.Hour)}, cutoffs.Doubt(age.Times{Stamp: ago(week - age.Skew)}))
	cutoffs.Distrusted = ago(time.Minute)
	for _, times := range []age.Times{{Stamp: ago(week)}, {Stamp: ago(0), Origin: ago(week)}, {Key: ago(week)}} {
		assert.Equal(t, age.Doubt{Kind: age.Lost, Until: ago(time.Minute), Outlived: true}, cutoffs.Doubt(times))
	}
}

func TestCovers_AllowsLessSkewUnderAShortRetention(t *testing.T) {
	t.Parallel()
	cutoffs := age.Cutoffs{Retention: 10 * time.Second}
	assert.True(t, cutoffs.Covers(ago(10*time.Second), ago(6*time.Second)))
	assert.False(t, cutoffs.Covers(ago(10*time.Second), ago(5*time.Second)))
	assert.False(t, cutoffs.Covers(time.Time{}, ago(week)))
}

func TestInherited_IsInHeadersOnlyAroundARestore(t *testing.T) {
	t.Parallel()
	never, open, ended, _ := stores()
	for name, c := range map[string]struct {
		cutoffs   age.Cutoffs
		stamp     time.Time
		origin    time.Time
		inHeaders bool
	}{
		"a young message":                 {never, ago(9 * time.Second), time.Time{}, false},
		"an older message":                {never, ago(time.Minute), ago(2 * time.Minute), false},
		"a young message in a replay":     {open, ago(0), ago(time.Minute), true},
		"a young message after it":        {ended, ago(0), time.Time{}, false},
		"a message from before, after it": {ended, ago(2 * time.Hour), ago(2*time.Hour + time.Minute), true},
	} {
		origin, inHeaders := c.cutoffs.Inherited(age.Times{Stamp: c.stamp, Replayable: true})
		assert.Equal(t, c.origin, origin, name)
		assert.Equal(t, c.inHeaders, inHeaders, name)
	}
}
