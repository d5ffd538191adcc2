package jobs

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/netresearch/go-cron"
)

// schedule is when a job runs, the same on every machine.
type schedule interface {
	// next is the first time after t.
	next(t time.Time) time.Time
	// latest is the last time that is not after t.
	latest(t time.Time) time.Time
	// local is t in its time zone.
	local(t time.Time) time.Time
	// String describes the schedule.
	String() string
}

// newSchedule makes the one that the configuration asks for.
func newSchedule(c Config) (schedule, error) {
	switch {
	case c.Cron != "" && c.Every != 0:
		return nil, errors.New("Cron, Every: a job has one of them")
	case c.Cron != "":
		return newCalendar(c.Cron, c.Zone)
	case c.Every == 0:
		return nil, errors.New(`Cron: missing; use a cron expression such as "30 2 * * *", or Every`)
	case c.Every < time.Second || c.Every%time.Second != 0:
		return nil, fmt.Errorf("Every: %v is not a number of full seconds", c.Every)
	case c.Zone != "":
		return nil, errors.New("Zone: an interval has none; use Cron for local times")
	}
	return interval(c.Every), nil
}

// interval counts from the Unix epoch, so that processes which began at different times agree.
type interval time.Duration

func (i interval) next(t time.Time) time.Time { return i.latest(t).Add(time.Duration(i)) }

func (i interval) latest(t time.Time) time.Time {
	seconds, length := t.Unix(), int64(time.Duration(i)/time.Second)
	return time.Unix(seconds-seconds%length, 0).UTC()
}

func (i interval) local(t time.Time) time.Time { return t.UTC() }

func (i interval) String() string { return "every " + time.Duration(i).String() }

// calendar is a cron expression in a time zone.
type calendar struct {
	text string
	zone *time.Location
	cron cron.SpecSchedule
}

// asCron parses crontab(5): if both day of the month and day of the week are set, either may match.
var asCron = cron.MustNewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor |
	cron.DowOrDom | cron.StepWildcard)

func newCalendar(text, zone string) (schedule, error) {
	if strings.Contains(text, "TZ=") {
		return nil, errors.New("Cron: holds a time zone; say it in Zone")
	}
	if zone == "Local" {
		return nil, errors.New(`Zone: "Local" may differ from machine to machine; use a name such as "Europe/Berlin"`)
	}
	in, err := time.LoadLocation(zone) // an empty name is UTC
	if err != nil {
		return nil, fmt.Errorf(`Zone: %w; if the machine knows no time zones, import _ "time/tzdata"`, err)
	}
	parsed, err := asCron.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("Cron: %w", err)
	}
	spec, is := parsed.(*cron.SpecSchedule)
	if !is {
		return nil, fmt.Errorf("Cron: %q differs from machine to machine; use Every", text)
	}
	c := calendar{text: text, zone: in, cron: *spec}
	c.cron.Location = in
	if c.next(time.Now()).IsZero() {
		return nil, fmt.Errorf("Cron: %q never comes", text)
	}
	return c, nil
}

func (c calendar) next(t time.Time) time.Time {
	for t = c.cron.Next(t.In(c.zone)); c.repeated(t); {
		t = c.cron.Next(t)
	}
	return t
}

func (c calendar) latest(t time.Time) time.Time {
	for t = c.cron.Prev(t.In(c.zone).Truncate(time.Second).Add(time.Second)); c.repeated(t); {
		t = c.cron.Prev(t)
	}
	return t
}

func (c calendar) local(t time.Time) time.Time { return t.In(c.zone) }

func (c calendar) String() string { return c.text + " " + c.zone.String() }

// everyHour are the bits of an expression's hours.
const everyHour = 1<<24 - 1

// repeated reports whether t is the second occurrence of a local time after clocks went back. The cron
// package moves a skipped time past the gap, but returns a repeated time twice. Schedules that match every
// hour, such as "*/5 * * * *", are exempt.
func (c calendar) repeated(t time.Time) bool {
	if t.IsZero() || c.cron.Hour&everyHour == everyHour {
		return false
	}
	set, _ := t.ZoneBounds()
	if set.IsZero() {
		return false
	}
	_, before := set.Add(-time.Nanosecond).Zone()
	_, now := t.Zone()
	back := time.Duration(before-now) * time.Second
	return t.Sub(set) < back
}
