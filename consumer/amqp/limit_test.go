package amqp_test

import (
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
)

func TestDeliveryLimit_IsWhatTheServerMakesOfIt(t *testing.T) {
	t.Parallel()
	const quorum = `"type":"quorum"`
	for fact, row := range map[string]struct {
		server, answer string
		want           string // empty: accepted
	}{
		"3: none by default":               {"3.13.7", quorum, ""},
		"3: above MaxAttempts":             {"3.13.7", quorum + `,"arguments":{"x-delivery-limit":11}`, ""},
		"3: as many as MaxAttempts":        {"3.13.7", quorum + `,"arguments":{"x-delivery-limit":10}`, "after 10 returns of a message the broker drops it, and MaxAttempts is 10"},
		"3: a negative one allows none":    {"3.13.7", quorum + `,"arguments":{"x-delivery-limit":-1}`, "after 0 returns"},
		"4: 20 by default":                 {"4.0.5", quorum, ""},
		"4: told as a number":              {"4.1.0", quorum + `,"delivery_limit":5,"effective_policy_definition":[]`, "after 5 returns"},
		"4: told as unlimited":             {"4.3.1", quorum + `,"delivery_limit":"unlimited","effective_policy_definition":{}`, ""},
		"4: unlimited by argument":         {"4.0.5", quorum + `,"arguments":{"x-delivery-limit":-1}`, ""},
		"4: policy below an argument":      {"4.0.5", quorum + `,"arguments":{"x-delivery-limit":-1},"effective_policy_definition":{"delivery-limit":3}`, "after 3 returns"},
		"argument below a policy":          {"3.13.7", quorum + `,"arguments":{"x-delivery-limit":4},"effective_policy_definition":{"delivery-limit":30}`, "after 4 returns"},
		"names the exchange":               {"3.13.7", quorum + `,"arguments":{"x-delivery-limit":4,"x-dead-letter-exchange":"lost"}`, `dead-letters it to exchange "lost"`},
		"names the exchange of a policy":   {"3.13.7", quorum + `,"effective_policy_definition":{"delivery-limit":4,"dead-letter-exchange":""}`, `dead-letters it to exchange ""`},
		"classic queues have none":         {"4.3.1", `"type":"classic"`, ""},
		"classic queues don't heed theirs": {"4.3.1", `"type":"classic","effective_policy_definition":{"delivery-limit":3}`, ""},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			err := amqp.CheckQueue("{"+row.answer+"}", row.server, 10)
			if row.want == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, amqp.ErrDeliveryLimit)
			require.ErrorContains(t, err, row.want)
		})
	}
	require.ErrorIs(t, amqp.CheckQueue("{"+quorum+"}", "4.0.5", 20), amqp.ErrDeliveryLimit)
	require.ErrorContains(t, amqp.CheckQueue(`{"type":"stream"}`, "4.0.5", 10), "queue is a stream")
}

func TestMake_LiftsTheDeliveryLimitWhereThereIsOne(t *testing.T) {
	t.Parallel()
	require.Equal(t, amqp091.Table{"x-queue-type": "quorum"}, amqp.QuorumQueue("3.13.7"), "-1 would lose the message at its first return")
	require.Equal(t, amqp091.Table{"x-queue-type": "quorum", "x-delivery-limit": -1}, amqp.QuorumQueue("4.0.1"))
}
