// Package trouble makes servers misbehave for a while, as they do where people run them: a database that fails
// over, a broker that is full. Who asks for it has started the servers, and counts what comes of it.
//
//	server.go   a database, and how services log in
//	postgres.go what databases do
//	broker.go   what brokers do; kafka.go, nats.go and rabbitmq.go say how
package trouble

import "context"

// Trouble is something that begins now and lasts until end is called, which returns when it is over.
type Trouble func(ctx context.Context) (end func(ctx context.Context) error, err error)
