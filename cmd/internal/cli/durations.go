package cli

import (
	"math"
	"regexp"
	"strconv"
	"time"

	"github.com/spf13/pflag"
)

var days = regexp.MustCompile(`^(\d+(?:\.\d+)?)d(\d.*)?$`)

// ParseDuration is [time.ParseDuration] with days of 24 hours, as in 30d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	if found := days.FindStringSubmatch(text); found != nil {
		count, _ := strconv.ParseFloat(found[1], 64) // too many are too many hours as well
		text = strconv.FormatFloat(math.Min(count*24, math.MaxInt64), 'f', -1, 64) + "h" + found[2]
	}
	return time.ParseDuration(text)
}

// inDays is a flag for a duration that also takes days.
type inDays struct{ pflag.Value }

func (d inDays) Set(text string) error {
	length, err := ParseDuration(text)
	if err != nil {
		return err
	}
	return d.Value.Set(length.String())
}

// TakeDays lets each duration among the flags take days.
func TakeDays(flags *pflag.FlagSet) {
	flags.VisitAll(func(flag *pflag.Flag) {
		if flag.Value.Type() == "duration" {
			flag.Value = inDays{flag.Value}
		}
	})
}

// PastFlag is [TimeFlag] for a flag that also takes how long ago that was, as in 2h or 3d.
func PastFlag(flag, text string) (time.Time, error) {
	if length, err := ParseDuration(text); err == nil && length > 0 {
		return time.Now().Add(-length), nil
	}
	at, err := TimeFlag(flag, text)
	if err != nil {
		return at, WrongUse("%w, nor how long ago that was, as in 2h or 3d", err)
	}
	return at, nil
}
