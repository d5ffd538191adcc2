package world

import (
	"context"
	"errors"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// refusalOf returns the error with which the broker refuses an event, or nil.
func (l *ledger) refusalOf(event store.Outgoing) error {
	one := l.intent(idIn(event.Payload))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.runs[lineOf(event.Topic, event.ID)]++
	switch {
	case l.causes[event.Topic]:
		return outbox.ErrTopicOutage
	case one.Has("stumbling") && l.runs[lineOf(event.Topic, event.ID)] <= 2:
		return errors.New("send it again")
	case !l.causes[eventsOf(one.Name)]:
		return nil
	}
	l.marks[marked{refused, one.Name}] = true
	if one.Has("oversized") {
		return dedup.Permanent(errors.New("it is too large"))
	}
	return errors.New("it is not wanted")
}

// eventsOf names the cause for which the broker refuses the events of an intent.
func eventsOf(id string) string { return lineOf("events", id) }

// fill makes a topic refuse all events until the next fix.
func (w *world) fill(s step) {
	w.ledger.mu.Lock()
	defer w.ledger.mu.Unlock()
	w.ledger.causes[s.Name] = true
}

// brokerOf returns the broker of a process. Only a story that needs it gets the wrapper, which hides from relays where they publish.
func (w *world) brokerOf(p *process) broker.Broker {
	for _, word := range []string{"fill", "stumbling", "bounced", "oversized", "publishing"} {
		if mentions(w.story, word) {
			return refusingBroker{p.link.Broker(), w.ledger, p}
		}
	}
	return p.link.Broker()
}

type refusingBroker struct {
	broker.Broker
	ledger  *ledger
	process *process
}

// logConnection has the roles of the sites' brokers.
type logConnection interface {
	broker.Connection
	horizon.Log
	horizon.Pausable
	horizon.Watched
	horizon.Positioned
}

func (b refusingBroker) Connect(ctx context.Context, service broker.Service) (broker.Connection, error) {
	inner, err := b.Broker.Connect(ctx, service)
	if err != nil {
		return nil, err
	}
	return refusingConnection{inner.(logConnection), b.ledger, b.process}, nil
}

type refusingConnection struct {
	logConnection
	ledger  *ledger
	process *process
}

func (c refusingConnection) Sink(ctx context.Context) (outbox.Sink, error) {
	inner, err := c.logConnection.Sink(ctx)
	if err != nil {
		return nil, err
	}
	return refusingSink{inner.(outbox.Resumer), c.ledger, c.process}, nil
}

type refusingSink struct {
	outbox.Resumer
	ledger  *ledger
	process *process
}

func (s refusingSink) Publish(ctx context.Context, page outbox.Page) []error {
	return outbox.PublishChains(page.Messages, 1, func(one store.Outgoing) error {
		if err := s.ledger.refusalOf(one); err != nil {
			return err
		}
		alone := page
		alone.Messages = []store.Outgoing{one}
		err := s.Resumer.Publish(ctx, alone)[0]
		if err == nil && s.process.doomed.Load() {
			s.process.link.Kill()
		}
		return err
	})
}
