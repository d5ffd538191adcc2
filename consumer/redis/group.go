package redis

import "strings"

// KeepGroup returns a function for ShouldStopOnReadErrors in the adapter's SubscriberConfig. It restores a group
// that Redis has lost, as after a deleted stream or a restart without data; the adapter would otherwise read
// nothing until it is restarted. The callback again must create the group at the start of the stream:
//
//	ShouldStopOnReadErrors: redis.KeepGroup(func() error {
//		return client.XGroupCreateMkStream(context.Background(), "orders", "billing", "0").Err()
//	}),
//
// The function never stops the subscription. If the callback fails, it is retried after half a second.
func KeepGroup(again func() error) (stop func(reading error) bool) {
	return func(reading error) bool {
		if strings.HasPrefix(reading.Error(), "NOGROUP ") {
			_ = again() // if it fails, so does the next read
		}
		return false
	}
}
