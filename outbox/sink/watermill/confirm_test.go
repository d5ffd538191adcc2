package watermill

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKnown_PublisherWhoseConfigurationHasMovedIsNotTrusted(t *testing.T) {
	t.Parallel()
	type changed struct {
		Persistent, BlockPublishUntilSubscriberAck string
		Publish                                    struct{ ConfirmDelivery int }
	}
	for _, one := range known {
		require.False(t, one.waits(reflect.ValueOf(&struct{ settings changed }{})), one.module)
		require.False(t, one.waits(reflect.ValueOf(&struct{ config changed }{})), one.module)
	}
}
