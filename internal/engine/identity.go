package engine

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
)

// Identity is what an entrance reads from a message, once for each delivery.
type Identity struct {
	// Key identifies the intent. Set it with [Identity.SetKey].
	Key dedup.Key
	// Fingerprint digests what must be equal under one key. The zero value declares none.
	Fingerprint dedup.Fingerprint
	// Type is the name that the claim records, or "" if the message has no type.
	Type string
	// Hook says how a processor of package cqrs has delivered the message.
	Hook Hook
	// Entity is what the message is about, and Version the version that it brings. An empty entity has no version. Set both with
	// [Identity.SetVersion].
	Entity  string
	Version int64
	// OrderingKey is set by the engine from [Message].OrderingKey when it first needs it, which is only with deferral.
	OrderingKey string
	// Tenant is empty unless the message's type has one.
	Tenant string
	// Typed is nil outside the typed consumers of a service.
	Typed Typed
	// Kept is set by the engine before the reading. Unless it is zero, the message had this key before it was stored, and keeps it.
	Kept dedup.Key
	// Window is zero unless the key stands for a slice of time.
	Window Window

	hasOrderingKey bool
	versionErr     error
}

// SetKey takes the result of a key function, and sets the key in its canonical form.
func (id *Identity) SetKey(key dedup.Key, err error) error {
	if err == nil {
		id.Key, err = key.Canonical()
	}
	if err != nil {
		return fmt.Errorf("key: %w", err)
	}
	return nil
}

// SetVersion takes the result of a version function. The engine reports its error after it has derived the claim.
func (id *Identity) SetVersion(entity string, version int64, err error) {
	id.Entity, id.Version, id.versionErr = entity, version, err
}

func (id *Identity) keyHasType() bool { return id.Typed != nil && id.Typed.KeyHasType() }

// Typed is what a service knows about a message beyond its identity, from the other deployments of its consumer. The engine
// asks only in rare cases.
type Typed interface {
	// KeyHasType reports whether the key comes from the message's type, so that no other type can have it.
	KeyHasType() bool
	// TypeNames returns all names of the message's type, its own first; nil if it has no handler.
	TypeNames() []string
	// StandIn returns the key of a message that is left to another deployment. Its failures are counted under this key, and its
	// own key stays free.
	StandIn() dedup.Key
	// Unhandled returns the error for a message that has no handler.
	Unhandled() *UnhandledError
	// OtherFingerprints returns those that other deployments give the message.
	OtherFingerprints(ctx context.Context) []dedup.Fingerprint
}

// Hook is one of the consumer's hooks for the processors of Watermill's package cqrs.
type Hook int

// The hooks. NoHook stands for the middleware.
const (
	NoHook Hook = iota
	EventHook
	GroupHook
	CommandHook
)

// identifyCall derives the claim of a call.
func (c *Core) identifyCall(d *delivery) error {
	if d.claim.Fingerprint = d.id.Fingerprint; d.keyless {
		return nil
	}
	if err := c.setKey(d, d.id.Key); err != nil {
		return fmt.Errorf("key: %w", err)
	}
	return nil
}

// identify reads a message's identity, and derives its claim.
func (c *Core) identify(ctx context.Context, d *delivery) error {
	d.id.Kept = c.keptKey(d)
	unread := d.message.Identify(ctx, &d.id)
	if unread == nil && d.id.Window.Length > 0 && !c.identity.Shadow {
		if err := c.joinWindow(ctx, d); err != nil {
			return err
		}
	}
	return c.deriveClaim(d, unread)
}

// deriveClaim turns the identity of a message into its claim. unread is the error of reading the identity. The claim of a
// message that has at least a key is named in events and logs even then.
func (c *Core) deriveClaim(d *delivery, unread error) error {
	if errors.Is(unread, ErrUnwanted) {
		return c.decline(d)
	}
	if d.id.Key.ID != "" {
		if err := c.setCanonicalKey(d, d.id.Key); err != nil {
			return fmt.Errorf("key: %w", err)
		}
	}
	if unread != nil {
		return unread
	}
	if c.config.DigestsPayload {
		d.id.Fingerprint = PayloadFingerprint(d.message.Payload)
	}
	d.claim.Fingerprint = d.id.Fingerprint
	if err := c.recordType(d); err != nil {
		return fmt.Errorf("type: %w", err)
	}
	if err := c.askForTurn(d); err != nil {
		return err
	}
	if d.letter != nil {
		d.letter.ClaimID, d.letter.Scope = d.claim.ID, d.claim.Scope
	}
	c.renewRedriven(d)
	return nil
}

// setKey derives the claim's ID from a key.
func (c *Core) setKey(d *delivery, key dedup.Key) error {
	key, err := key.Canonical()
	if err != nil {
		return err
	}
	return c.setCanonicalKey(d, key)
}

func (c *Core) setCanonicalKey(d *delivery, key dedup.Key) (err error) {
	newID := dedup.NewClaimID
	if c.identity.Shadow {
		newID = dedup.NewShadowClaimID
	}
	if d.key = key; c.ownerBound {
		key.Scope = dedup.Global
	}
	d.claim.ID, err = newID(c.config.Name, key)
	d.claim.Scope = key.Scope
	if !c.identity.Shadow { // a time that is refused would block a message
		d.claim.At = key.At
	}
	return err
}

// recordType adds the type of a message, if it has one, and its handler to the fingerprint of its claim.
func (c *Core) recordType(d *delivery) (err error) {
	onlyName := d.id.Hook == CommandHook && !c.config.HasFingerprint && !c.config.DigestsPayload
	if onlyName {
		if d.claim.Fingerprint, err = nameFingerprint("command", d.id.Type); err != nil {
			return err
		}
	}
	if d.id.Type == "" {
		if c.recordsHandler(d) {
			d.claim.Fingerprint, err = d.handlerFingerprint()
		}
		return err
	}
	d.kind = kind{name: d.id.Type, hook: d.id.Hook, parts: newTypedFingerprint(d.key, d.id.Type, d.message.Handler, d.claim.Fingerprint)}
	if onlyName { // the fingerprint is the type already
		return nil
	}
	if d.claim.Fingerprint, err = d.kind.parts.fingerprint(); err != nil || d.id.Hook != GroupHook {
		return err
	}
	return c.moveToTypedKey(d)
}

// PayloadFingerprint is the fingerprint of a message for which the program has chosen none.
//
// Invariant: fingerprints are stored, so this never changes.
func PayloadFingerprint(payload []byte) dedup.Fingerprint {
	sum, stored := sha256.Sum256(payload), [1 + sha256.Size]byte{typedPrefix[0]} // that is the version of all fingerprints
	copy(stored[1:], sum[:])
	fingerprint, _ := dedup.FingerprintFrom(stored[:]) // it has the right length
	return fingerprint
}

// nameFingerprint is the default fingerprint of a handler or a command.
func nameFingerprint(what, name string) (dedup.Fingerprint, error) {
	return dedup.Schema{Action: what, Fields: []dedup.Field{{Name: "name"}}}.
		Fingerprint(map[string]dedup.Value{"name": dedup.String(name)})
}
