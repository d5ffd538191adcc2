package outbox

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func TestBlame_AnOutageOfTheBrokerIsNoFaultOfAMessageWhoseTopicFlaps(t *testing.T) {
	t.Parallel()
	b := blame{outage: newOutage(time.Second, time.Second), topics: newTopics(time.Second, time.Second), seen: map[int64]suspect{}}
	try := func(number int64, result error) sorted {
		return b.sort([]store.Outgoing{{Message: store.Message{Topic: "orders"}, Number: number}}, []error{result}, nil)
	}
	try(1, ErrTopicOutage)
	try(2, nil)
	try(3, ErrTopicOutage)

	failed := try(1, ErrOutage).failed
	require.Len(t, failed, 1)
	require.False(t, failed[0].own, "it uses up an attempt")
	require.False(t, failed[0].final, "it can be marked dead")
}
