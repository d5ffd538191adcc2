package answers

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// units are the accepted units of time. Each limits its digits to keep durations below a lifetime.
var units = []struct {
	pattern string
	digits  int
	is      time.Duration
}{
	{"ms|" + anyCase("millisecond") + "[Ss]?", 7, time.Millisecond},
	{"[Ss]|" + anyCase("sec") + "[Ss]?|" + anyCase("second") + "[Ss]?", 7, time.Second},
	{"m|" + anyCase("min") + "[Ss]?|" + anyCase("minute") + "[Ss]?", 6, time.Minute},
	{"[Hh]|" + anyCase("hour") + "[Ss]?", 5, time.Hour},
	{"[Dd]|" + anyCase("day") + "[Ss]?", 4, 24 * time.Hour},
	{"[Ww]|" + anyCase("week") + "[Ss]?", 3, 7 * 24 * time.Hour},
}

const space = "[ \u00a0\u2009\u202f]*"

// long is the pattern of a duration: one measure, or two as in "5 h 30 min".
var long = func() string {
	var all []string
	for _, unit := range units {
		all = append(all, fmt.Sprintf("[1-9][0-9]{0,%d}%s(%s)", unit.digits-1, space, unit.pattern))
	}
	one := "(" + strings.Join(all, "|") + ")"
	return one + "(" + space + one + ")?"
}()

var (
	duration = measure(long, noDuration, "30s", "15m", "36h", "7d")
	measures = regexp.MustCompile("([0-9]+)" + space + `(\pL+)`)
	number   = regexp.MustCompile(`^[0-9.,]+$`)
)

func noDuration(text string) string {
	if number.MatchString(text) {
		return fmt.Sprintf("%s of what? Write `%[1]ss`, `%[1]sm`, `%[1]sh` or `%[1]sd`", text)
	}
	return fmt.Sprintf("`%s` is no duration: write whole numbers, as in `30s`, `15m`, `36h`, `7d` or `2 weeks`", short(text))
}

// lasting parses a text that matches long.
func lasting(text string) (whole time.Duration) {
	for _, measured := range measures.FindAllStringSubmatch(text, -1) {
		many, _ := strconv.Atoi(measured[1]) // long has no more digits than fit
		for _, unit := range units {
			if regexp.MustCompile("^(" + unit.pattern + ")$").MatchString(measured[2]) {
				whole += time.Duration(many) * unit.is
			}
		}
	}
	return whole
}
