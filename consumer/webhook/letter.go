package webhook

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// What is verified and can't be published is a dead letter of the endpoint. The letter names no topic, since a redrive to a letter's own
// topic is only for the letter's consumer.

var errReturned = errors.New("it has the ID of a stored event and other content, so it is a retry, a correction or a new event: ask its sender")

// keep stores a message as a dead letter. A retry of its sender only counts the letter again.
func (i *Ingest) keep(ctx context.Context, message store.Message, why error) error {
	reason := fmt.Sprintf("webhook is not published: %v; to publish it, redrive it with --to and the webhook's topic", why)
	return i.outage.bridge(ctx, func() error {
		return i.store.Quarantine(ctx, store.DeadLetter{
			Consumer: store.Consumer{Name: i.config.Name, Retention: i.config.Retention}, Class: dedup.ClassInvalidKey,
			Reason: parked.Sealed(i.roles.Bounds().Encryption, reason, true), Metadata: message.Headers, Payload: message.Payload,
		})
	})
}

// keepRequest stores the whole body of a request, some of whose events can't be read.
func (i *Ingest) keepRequest(ctx context.Context, r *Request, why error) error {
	body := withoutMembers(r.Body, i.config.Sender.secrets)
	return i.keep(ctx, store.Message{Headers: map[string]string{HeaderSender: i.config.Sender.Name}, Payload: body}, why)
}
