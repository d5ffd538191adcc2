package jobs

import (
	"fmt"
	"strings"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// delayed begins the reason of a run that has asked for a delay. So its record tells every process, and operators too.
const delayed = "next try after "

// longestDelay ends well before the sweeper may delete the record.
const longestDelay = consumer.DefaultRetention / 2

// withDelay puts the delay of [dedup.RetryAfter], if any, in front of the error's text.
func withDelay(err error) error {
	if delay := dedup.DelayOf(err); delay > 0 {
		return fmt.Errorf("%s%v: %w", delayed, min(delay, longestDelay), err)
	}
	return err
}

// delayIn is the inverse of withDelay. It returns zero for any other reason.
func delayIn(reason string) time.Duration {
	rest, has := strings.CutPrefix(reason, delayed)
	if !has {
		return 0
	}
	text, _, _ := strings.Cut(rest, ":")
	delay, _ := time.ParseDuration(text) // zero if it is none
	return delay
}

// earlyError gives a run back whose delay is not over. Its text is the reason that the record had.
type earlyError string

func (e earlyError) Error() string { return string(e) }
