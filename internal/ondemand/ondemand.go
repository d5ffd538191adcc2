// Package ondemand lets a function, as on AWS Lambda, run a service for one call at a time. Its process may be frozen between
// calls, so nothing of the service runs then.
package ondemand

import (
	"context"
	"log/slog"

	"github.com/oncebox/oncebox/broker"
)

// Service is a service that is called, and does not run by itself. Calls must not overlap. The first starts the service, and
// so does each after a start that has failed.
type Service interface {
	// Call calls deliver, and then publishes the outbox, before the deadline of ctx.
	Call(ctx context.Context, deliver func(context.Context) error) error
	// Tend is a call without messages, which also tidies the outbox, logs what needs an operator, and sweeps.
	Tend(ctx context.Context) error
	// Logger is that of the service's configuration.
	Logger() *slog.Logger
}

// Replace is given the broker of a service, and returns one whose subscriptions fetch nothing.
type Replace func(broker.Broker) (broker.Broker, error)

// Handle is embedded in oncebox.Service. Through it, [Take] reaches the service, and users see no method for that.
type Handle struct{ take func(Replace) Service }

// HandleOf returns the handle of a service that take turns into a function.
func HandleOf(take func(Replace) Service) Handle { return Handle{take} }

func (h Handle) onDemandHandle() Handle { return h }

// Take takes an *oncebox.Service in place of its Run.
func Take(service interface{ onDemandHandle() Handle }, replace Replace) Service {
	return service.onDemandHandle().take(replace)
}
