package consumer

import (
	"cmp"
	"context"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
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
	if err := c.identifyType(d, msg); err != nil {
		return fmt.Errorf("type: %w", err)
	}
	if d.letter != nil {
		d.letter.ClaimID = d.claim.ID
	}
	c.renewRedriven(d, msg)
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
		return nameFingerprint(use.what, use.name)
	}
	return dedup.Fingerprint{}, nil
}

// nameFingerprint is the default fingerprint of a handler or a command.
func nameFingerprint(what, name string) (dedup.Fingerprint, error) {
	return dedup.Schema{Action: what, Fields: []dedup.Field{{Name: "name"}}}.
		Fingerprint(map[string]dedup.Value{"name": dedup.String(name)})
}

// identifyType adds the type of a message, if it has one, to the fingerprint of its claim.
func (c *core) identifyType(d *delivery, msg *message.Message) (err error) {
	ctx, k := msg.Context(), kind{name: msg.Metadata.Get(typeMetadata)}
	if told, ok := ctx.Value(dispatchKey{}).(dispatch); ok && told.of == msg {
		k.name, k.hook = cmp.Or(told.name, k.name), told.hook
	}
	if k.name == "" {
		return nil
	}
	byName := c.config.Fingerprint == nil && d.claim.Fingerprint.Declared()
	k.mark = newMark(d.key, k.name, message.HandlerNameFromCtx(ctx), d.claim.Fingerprint)
	k.byHandler = byName && k.hook != commandHook
	d.kind = k
	if byName && k.hook == commandHook { // the fingerprint is the type already
		return nil
	}
	if d.claim.Fingerprint, err = k.mark.fingerprint(); err != nil || k.hook != groupHook {
		return err
	}
	return c.identifyInGroup(d, msg)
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
