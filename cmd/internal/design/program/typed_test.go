package program_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRead_HandlersAreFoundHoweverTheyAreGiven(t *testing.T) {
	t.Parallel()
	require.Equal(t, `
bills, call, transaction
key: the order's id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
writes: bill id, in tx

nights, job, transaction
does: counts what was sold
again: ~cron-overlap
key: the job and its window of time, derived, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
writes: report, in tx

cards, call, lease
does: charges a card
key: the order's id, server
recovery: repeat, 1h
times: timeout ~30s, lease ~30s, retention ~168h

tidy, job, lease
does: removes what nobody has bought
again: ~cron-overlap
key: the time of its schedule, derived, everyone
recovery: repeat
times: lease ~1m, retention ~168h

commands, message, transaction
does: packs an order
from: nats, commands
again: ~redelivery
key: metadata shop with JSON order.id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
writes: parcel id, in tx
writes: waste id, in tx

chained, message, transaction
does: prints a letter
from: letters, cards
again: ~redelivery
key: source and id of the CloudEvent, or else message id, server, everyone
recovery: roll back
times: timeout ~30s, retention ~168h
writes: letter

plain, message, nothing
from: plain
again: ~redelivery
writes: plain
`, all(read(t, "testdata/typed")))
}

func TestRead_APoolInAHandlerIsNotedWhereThereIsAClaim(t *testing.T) {
	t.Parallel()
	var about []string
	for _, one := range read(t, "testdata/typed").Noted {
		if one.Rule == "pool-in-handler" {
			about = append(about, one.About)
		}
	}
	require.Equal(t, []string{"chained"}, about, "the other handler has no claim")
}

func TestRead_AHandlerAndTheConsumerThatOnHandleSelectsAreOneAction(t *testing.T) {
	t.Parallel()
	actions := make(map[string]string)
	for _, one := range read(t, "testdata/hooks").Actions {
		var tables []string
		for _, write := range one.Writes {
			tables = append(tables, write.Is.Table)
		}
		actions[one.Name] = line("", string(one.Guard.Is), line("", tables...), say(one.Commit), say(one.Wiring))
	}
	require.Equal(t, map[string]string{
		"billing": "transaction, invoice, with the claim", "parcels": "transaction, parcel, apart", "left": "nothing, parcel, apart", // a switch
		"mailing": "transaction, no transaction", "counting": "transaction, unfollowed", "archive": "transaction, archive, with the claim", // a loop
		"news": "transaction, with the claim", "other": "nothing, parcel, apart", // a map
		"audit": "transaction, invoice, with the claim, by name", "chosen": "invoice, with the claim, some consumer",
		"commands": "transaction, invoice, with the claim",
	}, actions)
}
