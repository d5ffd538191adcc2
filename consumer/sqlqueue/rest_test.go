package sqlqueue

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRest_DoublesUpToThePollIntervalAndLongerAfterErrors(t *testing.T) {
	t.Parallel()
	r := &reader{workers: 1}
	r.config.PollInterval, r.config.Lease = 20*time.Millisecond, time.Minute
	rests := func(times, taken int, err error) (all []int64) {
		for range times {
			all = append(all, r.rest(taken, err).Milliseconds())
		}
		return all
	}
	require.Equal(t, []int64{4, 8, 16, 20, 20}, rests(5, 0, nil))
	require.Equal(t, []int64{40, 80, 160, 320, 640, 1280, 2000}, rests(7, 0, errors.New("away")))
	require.Equal(t, []int64{2, 2}, rests(2, 1, nil))
	r.dealt = 1
	require.Equal(t, []int64{20_000}, rests(1, 1, nil), "busy workers need only their lease renewed")
}
