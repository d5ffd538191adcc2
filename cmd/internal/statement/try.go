package statement

import (
	"hash/crc32"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/repair/payments"
)

func newTry(reached payments.Stage, modification, date string) payments.Try {
	if reached == 0 {
		return payments.Try{}
	}
	return payments.Try{Stage: reached, Modification: crc32.ChecksumIEEE([]byte(fold(modification))), At: momentOf(date)}
}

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

func momentOf(date string) payments.Moment {
	parts := dateAndTime.FindStringSubmatch(date)
	if parts == nil {
		parts = dateAndTime.FindStringSubmatch(inNumbers(date))
	}
	if parts == nil {
		return payments.Moment{}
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
		return payments.Moment{reading(first, second, third), reading(first, second, third)}
	case parts[2] == ".":
		return payments.Moment{reading(third, second, first), reading(third, second, first)}
	case parts[2] == "-" && len(parts[4]) != 4: // the year may be at either end
		return payments.Moment{}
	}
	return payments.Moment{reading(third, second, first), reading(third, first, second)}
}
