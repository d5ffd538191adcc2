package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/browser"
)

func TestConsumers_ArePausedByMouseAndResumedByKeyboard(t *testing.T) {
	t.Parallel()
	n, name := setup(t, nil), "billing<mark>"+strings.Repeat("long", 12)
	var signed contract.Contract
	own := signed.Sign(contract.Terms{Topic: "orders"})
	own.Pauses, own.Backlog.Keeps = true, 48*time.Hour
	require.NoError(t, n.store.SaveContract(t.Context(), store.Contract{Consumer: name, Revision: 1, Terms: signed.Encode(store.MaxContractBytes)}))
	o := sitDown(t, serve(t, "/", n.pages)+"/")

	o.open("consumers")
	o.unfold("Pause billing")
	require.Contains(t, o.reads(), "the broker drops unread messages in about 2d0h")
	o.confirm("wrong rates", "Pause billing")
	o.await("1 of 1 consumer paused", false)

	o.keyboard = true
	o.open("")
	o.await("A consumer is paused", true)
	o.click("See the paused consumers")
	o.unfold("Resume billing")
	faults, err := browser.Shown(o.tab)
	require.NoError(t, err)
	require.Empty(t, append(faults, evaluate[[]string](o, untold)...))
	o.confirm("corrected", "Resume billing")
	o.await("1 of 1 consumer resumed", false)

	o.open("")
	o.await("Nothing needs attention", true)
	o.open("trail")
	require.Regexp(t, "resume .*operator: corrected.* pause .*operator: wrong rates", o.reads())
}
