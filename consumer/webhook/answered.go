package webhook

import (
	"context"
	"log/slog"
)

// Answered describes how a request was answered, for metrics. It holds no data from the request.
type Answered struct {
	// Webhook is the name of the endpoint, Sender that of the sender.
	Webhook, Sender string
	// Status is the status code.
	Status int
}

// tell calls OnAnswer. A panic in the hook must not affect the response.
func (i *Ingest) tell(ctx context.Context, status int) {
	defer func() {
		if recover() != nil {
			i.tally.Log(ctx, i.config.Logger, slog.LevelError, "OnAnswer", "OnAnswer panicked", "webhook", i.config.Name)
		}
	}()
	i.config.OnAnswer(ctx, Answered{Webhook: i.config.Name, Sender: i.config.Sender.Name, Status: status})
}
