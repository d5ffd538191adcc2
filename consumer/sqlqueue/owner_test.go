package sqlqueue_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
)

func (b *bed) subscribe(topic string, changes ...func(*sqlqueue.Config)) error {
	_, err := b.subscriber(changes...).Subscribe(b.t.Context(), topic)
	return err
}

func TestSubscribe_RefusesASecondTopicThatIsCutToTheSameTable(t *testing.T) {
	both(t, func(b *bed) {
		for _, long := range []string{strings.Repeat("a", 53), strings.Repeat("я", 26)} {
			b.make(long + "é1")
			require.NoError(b.t, b.subscribe(long+"é1"), "a long name alone works")
			require.NoError(b.t, b.subscribe(long+"é1"), "also in a second process")
			require.ErrorContains(b.t, b.subscribe(long+"é2"), "is already that of another topic")
			require.ErrorContains(b.t, b.subscribe(long), "Config.Tables")
		}
	})
}

func TestSubscribe_RefusesASecondStreamThatWouldMoveTheSamePosition(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	long := strings.Repeat("a", 45)
	for _, topic := range []string{long + ".v1", long + ".v2", "orders", "refunds"} {
		b.make(topic)
	}
	offsetsIn := func(table string) func(*sqlqueue.Config) {
		return func(config *sqlqueue.Config) {
			config.Tables = func(topic string) (string, string) { return "watermill_" + topic, table }
		}
	}
	require.NoError(t, b.subscribe(long+".v1"))
	require.ErrorContains(t, b.subscribe(long+".v2"), "is already that of another topic")
	require.NoError(t, b.subscribe(long+".v2", func(config *sqlqueue.Config) { config.Group = "mails" }), "it has its own position")
	require.NoError(t, b.subscribe(long+".v2", offsetsIn("offsets_v2")))

	require.NoError(t, b.subscribe("orders", offsetsIn("offsets")))
	require.ErrorContains(t, b.subscribe("refunds", offsetsIn("offsets")), `where messages is "owner of offsets"`)
	b.exec(`DELETE FROM ` + b.in("oncebox_reading") + ` WHERE messages = 'owner of offsets'`)
	require.NoError(t, b.subscribe("refunds", offsetsIn("offsets")))
}
