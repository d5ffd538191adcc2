package statement

import (
	"hash/crc32"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Try describes a row about a capture or refund that the provider may try again after it has failed. Whether such a
// failure still holds depends on the other rows of its object; see [Outcome].
type Try struct {
	stage stage
	// modification is a checksum of the id of the capture or refund.
	modification uint32
	at           moment
}

// stage is how far a try has come.
type stage uint8

const (
	sent stage = iota + 1
	settled
	failed
)

func newTry(reached stage, modification, date string) Try {
	if reached == 0 {
		return Try{}
	}
	return Try{reached, crc32.ChecksumIEEE([]byte(fold(modification))), momentOf(date)}
}

// Failed reports whether the row is that of a failure.
func (t Try) Failed() bool { return t.stage == failed }

// Outcome returns the state of a failure's row, given the tries in all rows of its object, in any order. It is Done if
// the same capture or refund was sent or settled afterwards, and Reversed if nothing was. It is Unclear if only another
// one was, or if the dates do not tell.
func Outcome(failure Try, all []Try) State {
	var counts [failed + 1]int
	var other, undated bool
	for _, one := range all {
		counts[one.stage]++
		if one.stage != sent && one.stage != settled {
			continue
		}
		switch later, known := one.at.after(failure.at); {
		case later && one.modification == failure.modification:
			return Done
		case later:
			other = true
		case !known:
			undated = true
		}
	}
	// A try may be settled before it fails, so only more tries than failures suggest that one has succeeded.
	if other || undated && max(counts[sent], counts[settled]) > counts[failed] {
		return Unclear
	}
	return Reversed
}

// moment orders the dates of one report. A spreadsheet may have saved them as 01/02/2026, so it has two readings: day
// first, and month first. An impossible reading is zero.
type moment [2]uint32

var dateAndTime = regexp.MustCompile(`^(\d{1,4})([-./])(\d\d?)[-./](\d{1,4})(?:[ Tt,]+(\d\d?):(\d\d)(?::(\d\d))?(?:\.\d+)? ?([AaPp][Mm])?[Zz]?)?$`)

// Dates as spreadsheets also save them: with the English name of the month, or as days since 1899-12-30.
var (
	dayAndMonth = regexp.MustCompile(`^(?:(\d\d?)[- ]([A-Za-z]{3})[a-z]*|([A-Za-z]{3})[a-z]* (\d\d?),?)[- ](\d{4}|\d\d)\b(.*)`)
	serialDate  = regexp.MustCompile(`^\d{5}([.,]\d+)?$`)
)

// inNumbers rewrites such a date so that dateAndTime matches it. It returns any other text unchanged.
func inNumbers(date string) string {
	if serialDate.MatchString(date) {
		days, _ := strconv.ParseFloat(strings.Replace(date, ",", ".", 1), 64)
		return time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC).Add(time.Duration(math.Round(days*86400)) * time.Second).Format(time.DateTime)
	}
	if parts := dayAndMonth.FindStringSubmatch(date); parts != nil {
		if month, err := time.Parse("Jan", parts[2]+parts[3]); err == nil {
			return parts[1] + parts[4] + month.Format(".1.") + parts[5] + parts[6]
		}
	}
	return date
}

func momentOf(date string) moment {
	parts := dateAndTime.FindStringSubmatch(date)
	if parts == nil {
		parts = dateAndTime.FindStringSubmatch(inNumbers(date))
	}
	if parts == nil {
		return moment{}
	}
	number := func(part int) int {
		n, _ := strconv.Atoi(parts[part]) // a part that is missing is zero
		return n
	}
	hour := number(5)
	if half := fold(parts[8]); half == "am" {
		hour %= 12
	} else if half == "pm" {
		hour = hour%12 + 12
	}
	reading := func(year, month, day int) uint32 {
		if month < 1 || month > 12 || day < 1 || day > 31 {
			return 0
		}
		days := (year%100*12+month-1)*31 + day
		return uint32(((days*24+hour)*60+number(6))*60 + number(7))
	}
	first, second, third := number(1), number(3), number(4)
	switch {
	case len(parts[1]) == 4:
		return moment{reading(first, second, third), reading(first, second, third)}
	case parts[2] == ".":
		return moment{reading(third, second, first), reading(third, second, first)}
	case parts[2] == "-" && len(parts[4]) != 4: // the year may be at either end
		return moment{}
	}
	return moment{reading(third, second, first), reading(third, first, second)}
}

// after reports whether m is later than other. That is known if they differ, and all possible readings agree.
func (m moment) after(other moment) (later, known bool) {
	for i := range m {
		switch {
		case m[i] == 0 || other[i] == 0:
		case m[i] == other[i], known && later != (m[i] > other[i]):
			return false, false
		default:
			later, known = m[i] > other[i], true
		}
	}
	return later, known
}
