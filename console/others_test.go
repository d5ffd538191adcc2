package console_test

import (
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func TestOthers_EachConsumerOfTheTopicIsAskedByItsOwnKey(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{})
	says := func(what string) {
		t.Helper()
		d.serve()
		require.Contains(t, text(d.cause("address")), what)
	}
	says("shipping reads this topic too 2 will be ignored: already done 1 will not run")
	require.NotContains(t, d.cause("address"), "refunds")
	d.exec(`DELETE FROM oncebox.inbox WHERE NOT failed`)
	says("2 will run: it has no claim")
	d.exec(`UPDATE oncebox.consumer SET forgotten = now() WHERE name = 'shipping'`)
	says("2 may run again: it has forgotten")

	d.exec(`UPDATE oncebox.dead_letter SET metadata = metadata || '{"kafka_offset": "7"}'`)
	d.Keyers["shipping"] = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
		return dedup.Key{Scope: dedup.Global, ID: msg.Metadata.Get("kafka_offset")}, nil
	})
	says("3 may run again: it finds no key")
	d.Keyers["shipping"] = consumer.KeyFunc(func(*message.Message) (dedup.Key, error) { panic("no such field") })
	says("3 may run again: it finds no key")
	delete(d.Keyers, "shipping")
	says("Also read by shipping")
}
