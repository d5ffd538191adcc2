package contract_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/contract"
)

func TestCompareTopic_RefusesARenameWhoseSubjectOverlaps(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		broker, was, is string
		isRefused       bool
	}{
		{"nats", "orders.placed", "orders.*", true},
		{"nats", "*.placed", "orders.*", true},
		{"nats", "orders.>", "orders.eu.placed", true},
		{"nats", "orders.eu.placed", "orders.>", true},
		{"nats", "orders", "orders.>", false},
		{"nats", "orders.*", "orders.eu.placed", false},
		{"nats", "orders.placed", "refunds.*", false},
		{"kafka", "orders.placed", "orders.*", false},
	} {
		now, former := time.Now(), new(contract.Contract)
		former.Sign(contract.Terms{Broker: row.broker, Topic: row.was, Group: "billing"}).See(now)
		var verdict contract.Verdict
		start := contract.Start{Terms: contract.Terms{Broker: row.broker, Topic: row.is, Group: "invoicing"}, At: now}
		new(contract.Contract).CompareTopic(&verdict, "invoicing", start, []contract.Neighbour{{Contract: former, Name: "billing", HasRun: true}})
		require.Equal(t, row.isRefused, len(verdict.Refusals) > 0, "%+v", row)
	}
}
