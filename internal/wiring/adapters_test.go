package wiring

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRequirements_ASettingThatHasMovedRefusesAPublisherAndNoSubscriber(t *testing.T) {
	t.Parallel()
	type changed struct {
		Persistent, BlockPublishUntilSubscriberAck, OffsetsAdapter string
		ConsumerGroup                                              int
		Publish                                                    struct{ ConfirmDelivery int }
	}
	for _, config := range []reflect.Value{{}, reflect.ValueOf(changed{})} {
		for _, required := range ofPublishers {
			require.False(t, required.isMet(config), required.remedy)
		}
		for _, required := range ofSubscribers {
			require.True(t, required.isMet(config), required.remedy)
		}
	}
}
