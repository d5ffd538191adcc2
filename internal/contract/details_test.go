package contract_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/payload"
)

func refusals(of *contract.Contract, now start) error {
	return errors.Join(of.Compare(now).Refusals...)
}

func TestCompare_RefusesAnotherSourceOfVersionsThatHaveNoName(t *testing.T) {
	t.Parallel()
	versionedBy := func(source string) start {
		return changed(func(_ *start, paid *typ) { paid.Entity, paid.Version.From = "", source })
	}
	before := signed(versionedBy("Type.Version").Terms)
	require.NoError(t, refusals(before, versionedBy("Type.Version")))
	require.NoError(t, refusals(before, changed(func(s *start, paid *typ) { s.Group, paid.Entity, paid.Version.From = "other", "", "Type.Version" })))
	require.ErrorContains(t, refusals(before, versionedBy("Settings.Version")), `the version of "Paid" was Type.Version, and now is Settings.Version. `)
}

func TestCompare_RefusesAnotherFieldForTheVersionsOfAName(t *testing.T) {
	t.Parallel()
	now := changed(func(_ *start, paid *typ) { paid.Version.From = contract.ByTime + `"sent"` })
	verdict := signed(first().Terms).Compare(now)
	require.Len(t, verdict.Refusals, 1, "no name can accept it")
	require.ErrorContains(t, verdict.Refusals[0], "acked as stale")
}

func TestCompare_HoldsARegionAgainstItsOwnLastDeployment(t *testing.T) {
	t.Parallel()
	inAmerica := func(typeName string) start {
		now := withType(typeName, `"id"`)
		now.Topic = "orders-us"
		return now
	}
	europe := running(first().Terms)
	require.ErrorContains(t, errors.Join(europe.Compare(inAmerica("Refunded")).Warnings...), "let it first handle all that is left there")

	both := running(inAmerica("Refunded").Terms, first().Terms)
	require.Empty(t, both.Compare(inAmerica("Refunded")).Warnings)
	require.ErrorContains(t, refusals(both, inAmerica("Returned")), `has handled ["Refunded"], and now handles ["Returned"]`)
}

func TestCompare_SaysWhatOtherKeysDoToAProcessorDuringARestore(t *testing.T) {
	t.Parallel()
	keyedBy := func(key string) start {
		return start{HasRun: true, Restoring: true, Terms: contract.Terms{Keys: map[string]string{"": contract.CQRSKey, contract.OfCQRS: key}}}
	}
	refused := refusals(signed(keyedBy("one").Terms), keyedBy("another"))
	require.ErrorContains(t, refused, "the key of its messages was one, and now is another")
	require.ErrorContains(t, refused, "take effect twice if you rewind its group that far")
}

func TestSpellings_AreThoseOfTheLastDeploymentUnlessTheStartHasRun(t *testing.T) {
	t.Parallel()
	type paid struct {
		ID string `json:"orderId"`
	}
	plan := payload.PlanOf(reflect.TypeFor[paid](), []string{"orderId"})
	keyedBy := func(path string) contract.Terms {
		return changed(func(s *start, _ *typ) { s.Keys["Paid"] = path }).Terms
	}
	camel, snake := keyedBy(`"orderId"`), keyedBy(`"order_id"`)
	require.Equal(t, map[string]string{"orderId": "order_id"}, signed(snake).Spellings(camel, "Paid", plan))
	require.Empty(t, signed(camel, snake).Spellings(camel, "Paid", plan), "its claims have its own")
}
