package consumer

import (
	"context"
	"fmt"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// identifyMessage derives the claim of a message.
func (c *core) identifyMessage(d *delivery, msg *message.Message) error {
	key, err := c.config.Key.Key(msg)
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if err := c.identify(d, key); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	if d.claim.Fingerprint, err = c.fingerprintOf(msg); err != nil {
		return fmt.Errorf("fingerprint: %w", err)
	}
	if d.letter != nil {
		d.letter.ClaimID = d.claim.ID
	}
	if redriven := msg.Metadata.Get(store.HeaderRedriven); redriven != "" && redriven == d.claim.ID.String() {
		d.stamp = time.Time{}
	}
	return nil
}

// identify sets the claim's identity from a key.
func (c *core) identify(d *delivery, key dedup.Key) (err error) {
	name := dedup.NewClaimID
	if c.identity.Shadow {
		name = dedup.NewShadowClaimID
	}
	if d.key, err = key.Canonical(); err != nil {
		return err
	}
	key = d.key
	if c.ownerBound {
		key.Scope = dedup.Global
	}
	d.claim.ID, err = name(c.config.Name, key)
	if !c.identity.Shadow { // a time that is refused would block a message
		d.claim.At = key.At
	}
	return err
}

// FingerprintFunc digests the fields that must be equal in all messages with one key. An error dead-letters
// the message.
type FingerprintFunc func(msg *message.Message) (dedup.Fingerprint, error)

// fingerprintOf is the fingerprint of a message.
func (c *core) fingerprintOf(msg *message.Message) (dedup.Fingerprint, error) {
	if c.config.Fingerprint != nil {
		return c.config.Fingerprint(msg)
	}
	if use, ok := msg.Context().Value(useKey{}).(use); ok && use.of == msg {
		return dedup.Schema{Action: use.what, Fields: []dedup.Field{{Name: "name"}}}.
			Fingerprint(map[string]dedup.Value{"name": dedup.String(use.name)})
	}
	return dedup.Fingerprint{}, nil
}

type useKey struct{}

// use identifies a message's handler or command when several share a consumer.
type use struct {
	what, name string
	of         *message.Message // others may inherit its context
}

// tellApart makes the handler or command name the message's default fingerprint, so that a key used by
// another handler or command is not dropped as a duplicate.
func tellApart(msg *message.Message, what, name string) {
	msg.SetContext(context.WithValue(msg.Context(), useKey{}, use{what, name, msg}))
}
