package metrics

import (
	"context"
	"net/http"
	"strconv"

	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/saga"
)

// Webhook counts the responses to webhook senders. Use it as OnAnswer in [webhook.Config].
func (m *Metrics) Webhook(_ context.Context, answered webhook.Answered) {
	sender := m.senders.of(answered.Sender)
	if answered.Status != 0 {
		m.webhooks.WithLabelValues(sender, strconv.Itoa(answered.Status)).Inc()
		return
	}
	for _, refusal := range []int{http.StatusUnauthorized, http.StatusRequestEntityTooLarge} { // the endpoint was made; an alert watches these
		m.webhooks.WithLabelValues(sender, strconv.Itoa(refusal))
	}
}

// Request counts the responses to requests with an Idempotency-Key. Use it as OnAnswer in [httpguard.Config]. In
// observe mode, a request that would have been refused is labelled "observed_" followed by the reason.
func (m *Metrics) Request(_ context.Context, answered httpguard.Answered) {
	how := answered.How
	if answered.Observed {
		how = "observed_" + how
	}
	m.requests.WithLabelValues(m.guards.of(answered.Guard), how).Inc()
}

// Saga counts the events of saga instances. Use it as OnEvent in [saga.RunnerConfig].
func (m *Metrics) Saga(_ context.Context, event saga.Event) {
	m.sagaEvents.WithLabelValues(m.sagas.of(event.Saga), event.What).Inc()
}
