package deployment

import (
	"context"
	"slices"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
)

// Abilities has a field for each optional role of a broker's connection, which is zero if the connection lacks that role.
// Package broker says what a service then can't do.
type Abilities struct {
	Watched    horizon.Watched
	Pausable   horizon.Pausable
	Log        horizon.Log
	Positioned horizon.Positioned
	Fed        feedback.Fed
	// Destination has the roles [destination.Named] and [destination.Refusing].
	Destination destination.Sink
	// Queues means that the broker gives each message to only one of its readers.
	Queues bool
	// Runs means that the connection lasts between messages, unlike that of a function on AWS Lambda.
	Runs bool
}

// AbilitiesOf finds out what a connection can do. Call it once, where the connection is made, and pass the result on.
func AbilitiesOf(connection broker.Connection) Abilities {
	found := Abilities{Destination: *destination.Behind(connection), Runs: true}
	found.Watched, _ = connection.(horizon.Watched)
	found.Pausable, _ = connection.(horizon.Pausable)
	found.Log, _ = connection.(horizon.Log)
	found.Positioned, _ = connection.(horizon.Positioned)
	found.Fed, _ = connection.(feedback.Fed)
	_, found.Queues = connection.(destination.Queues)
	return found
}

// brokerOf returns what can be done for a consumer at the broker.
func (r *Deployment) brokerOf(c *Consumer) Abilities {
	if c.HasOwnSubscriber {
		return Abilities{Pausable: ownSubscriber{}, Runs: true}
	}
	return r.Broker
}

// atBroker returns those of the consumers that read through the service's broker.
func atBroker(consumers []*Consumer) []*Consumer {
	return slices.DeleteFunc(slices.Clone(consumers), func(c *Consumer) bool { return c.HasOwnSubscriber })
}

// ownSubscriber stands for a subscriber of the program. The service takes no message from it during a pause.
type ownSubscriber struct{}

func (ownSubscriber) Backlog(context.Context, string) horizon.Backlog {
	return horizon.Backlog{Limit: "the retention, or any other limit, of the broker that the program's subscriber reads"}
}
