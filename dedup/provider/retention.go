package provider

import (
	"errors"
	"fmt"
	"time"
)

// CheckRetention checks the retention of claims against the provider window and against horizon, the longest time
// after which a message can be redelivered.
//
// Retention protects finished intents. (Unknown outcomes are protected by stopping retries before the window ends.)
// Once its claim is deleted, a message counts as new and uses the keys of the first generation:
//
//   - after the provider's window it charges again. So retention must exceed horizon.
//   - within the window it gets the provider's old answer, and a card that was declined in the
//     first generation and charged in the second looks declined. So retention must not be shorter
//     than the window.
//
// A zero horizon or window means unknown, and is not compared.
func CheckRetention(profile Profile, retention, horizon time.Duration) error {
	var wrong []error
	refuse := func(format string, args ...any) { wrong = append(wrong, fmt.Errorf(format, args...)) }
	if retention <= 0 {
		refuse("retention: %v is not positive", retention)
	}
	if horizon > 0 && retention <= horizon {
		refuse("retention: %v does not exceed the horizon %v: a message that comes back after it takes effect again", retention, horizon)
	}
	if retention < profile.Window {
		refuse("retention: %v is shorter than the %v for which %s remembers keys: a message that comes back meanwhile gets the answer to its first generation",
			retention, profile.Window, profile.Name)
	}
	return errors.Join(wrong...)
}
