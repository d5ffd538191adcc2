package deployment

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/sagas/handle"
)

func second(n int) time.Time { return time.Unix(int64(n), 0) }

// lagging returns a station that has been seen so often, each time ten seconds behind.
func lagging(looks int) *station {
	s := new(station)
	for i := 1; i <= looks; i++ {
		s.note(passage{upTo: second(i), at: second(i + 10), seen: second(i + 11)})
	}
	return s
}

func TestStation_HandsOnTheFirstTimeAtWhichItHadFinished(t *testing.T) {
	t.Parallel()
	wait := handle.Wait{Deadline: second(5)}
	_, passed := lagging(4).after(wait)
	require.False(t, passed)
	for _, looks := range []int{5, 100} { // or a consumer that always lags would hold the timeout for ever
		next, passed := lagging(looks).after(wait)
		require.True(t, passed)
		require.Equal(t, handle.Wait{Deadline: second(15), Fired: second(16)}, next)
	}
}

func TestStation_ThatForgetsPassagesHandsOnNoEarlierTime(t *testing.T) {
	t.Parallel()
	const looks = 4 * mostPassages
	s := lagging(looks)
	require.LessOrEqual(t, len(s.passages), mostPassages)
	for i := 1; i <= looks; i++ {
		next, passed := s.after(handle.Wait{Deadline: second(i)})
		require.True(t, passed)
		require.False(t, next.Deadline.Before(second(i+10)), i)
	}
}
