package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

type forRelay = destination.Handle

// destination tells where the sink publishes. own means that the program maps topics to subjects.
func (s *Sink) destination(own bool) forRelay {
	return destination.HandleOf(destination.Sink{
		Name: func(context.Context) destination.Broker {
			conn := s.js.Conn()
			return destination.Broker{
				Kind: destination.NATS, Hosts: destination.Hosts(cmp.Or(strings.Join(conn.Opts.Servers, ","), conn.Opts.Url)),
				OwnRoute: own,
			}
		},
		Refuse: s.refuse, Answers: s.answers,
		Route: func(message store.Outgoing) string { return "subject " + s.config.Subject(message.Topic) },
	})
}

// mostHeaderBytes is JetStream's limit, less the most that the sink adds.
const mostHeaderBytes = 1<<16 - 2000

// refuse rejects a topic that is not a subject, and headers that are too large.
func (s *Sink) refuse(message store.Message) error {
	if fault := headers.NATSSubjectFault(s.config.Subject(message.Topic)); fault != "" {
		return errors.New("Topic: as a subject of NATS, it " + fault)
	}
	size := 0
	for name, value := range message.Headers {
		size += headers.NATSSize(name, value)
	}
	if size > mostHeaderBytes {
		return fmt.Errorf("Headers: encoded for NATS they have %d bytes, more than %d", size, mostHeaderBytes)
	}
	return nil
}
