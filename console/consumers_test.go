package console_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/testing/brokenshop"
	"github.com/oncebox/oncebox/store"
)

// sign stores the contract of a service's consumer.
func (d *desk) sign(name string, pauses bool) {
	d.t.Helper()
	var c contract.Contract
	c.Sign(contract.Terms{Topic: "orders"}).Pauses = pauses
	require.NoError(d.t, d.store.SaveContract(d.t.Context(), store.Contract{Consumer: name, Revision: 1, Terms: c.Encode(store.MaxContractBytes)}))
}

func TestConsumers_AButtonActsOnlyOnThePauseThatWasShown(t *testing.T) {
	t.Parallel()
	d := setup(t, brokenshop.Config{})
	d.sign("mailer", true)
	d.sign("older", false)
	require.Contains(t, text(d.get("consumers")), "older topic orders Lag unknown Nothing counted in the last hour. It can't be paused: the consumer's processes would not obey")
	pause := d.form(d.get("consumers"), "Pause mailer")
	d.press(pause, "1 of 1 consumer paused")
	d.send(pause, http.StatusConflict, "User", "another")
	resume := d.form(d.get("consumers"), "Resume mailer")
	d.press(resume, "1 of 1 consumer resumed")
	d.press(pause, "1 of 1 consumer paused", "User", "another")
	d.send(resume, http.StatusConflict, "User", "another")
	for _, name := range []string{"older", "unknown", " lifecycle"} {
		pause.Set("consumer", name)
		d.send(pause, http.StatusConflict)
	}
	require.Contains(t, text(d.get("consumers")), "1 paused consumer")
}
