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
