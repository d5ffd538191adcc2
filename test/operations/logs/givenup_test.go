package logs_test

import (
	"errors"
	"testing"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

// A producer may send plain JSON where the consumer looks for its key in the metadata.
func TestLogs_EachMessageThatIsGivenUpIsOneLineWithItsTopicAndItsMaskedCause(t *testing.T) {
	p := openSilent(t)
	billing, err := consumer.New(p.store, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	require.NoError(t, err)
	channel := gochannel.NewGoChannel(gochannel.Config{Persistent: true, BlockPublishUntilSubscriberAck: true}, watermill.NopLogger{})
	stop := p.handle("placed", channel, func(*message.Message) error {
		return dedup.Permanent(errors.New("no account 0815"))
	}, billing.Middleware)
	for range 2 {
		require.NoError(t, channel.Publish("placed", message.NewMessage(watermill.NewUUID(), []byte(`{"order_id": "7"}`))))
	}
	require.NoError(t, channel.Publish("placed", order("7")))
	stop()
	lines := p.lines()
	require.Len(t, lines, 3)
	causes := map[dedup.Class]string{dedup.ClassInvalidKey: `key: metadata \\"order_id\\": message has no key`, dedup.ClassPermanent: "no account #"}
	for i, class := range []dedup.Class{dedup.ClassInvalidKey, dedup.ClassInvalidKey, dedup.ClassPermanent} {
		require.Regexp(t, `^level=WARN msg="message is dead-lettered" consumer=billing topic=placed class=`+string(class)+` .*letter=\S+ cause="`+causes[class]+`" next="oncebox dead show `, lines[i])
		require.NotContains(t, lines[i], "0815")
		require.NotContains(t, lines[i], "00000000-0000")
	}
}
