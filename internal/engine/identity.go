//go:build ignore

package engine

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
)

// errUnwanted stands in for the claim of a message that Config.Wants has declined.
var errUnwanted = errors.New("message is not for this consumer")

// identifyMessage derives the claim of a message.
func (c *core) identifyMessage(d *delivery, msg *message.Message) error {
	if c.config.Wants != nil && !c.config.Wants(msg) {
		return c.decline(d, msg)
	}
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
	if err := c.askForTurn(d, msg); err != nil {
		return err
	}
	if d.letter != nil {
		d.letter.ClaimID, d.letter.Scope = d.claim.ID, d.claim.Scope
	}
	c.renewRedriven(d, msg)
	return nil
}

// ignore ends the delivery of an unwanted message. next means that no earlier message waits, so that its age is the
// consumer's progress.
func (c *core) ignore(ctx context.Context, d *delivery, next bool) {
	if next {
		c.report(ctx, d)
	}
	c.tell(ctx, d, d.event(EventIgnored))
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
	d.claim.Scope = key.Scope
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
	if told, ok := msg.Context().Value(dispatchKey{}).(dispatch); ok && told.of == msg && told.hook == commandHook {
		return nameFingerprint("command", told.name)
	}
	return dedup.Fingerprint{}, nil
}

// nameFingerprint is the default fingerprint of a handler or a command.
func nameFingerprint(what, name string) (dedup.Fingerprint, error) {
	return dedup.Schema{Action: what, Fields: []dedup.Field{{Name: "name"}}}.
		Fingerprint(map[string]dedup.Value{"name": dedup.String(name)})
}

// identifyType adds the type of a message, if it has one, and its handler to the fingerprint of its claim.
func (c *core) identifyType(d *delivery, msg *message.Message) (err error) {
	ctx, k := msg.Context(), kind{name: c.typeName(msg), of: msg}
	d.kind.of = msg
	if told, ok := ctx.Value(dispatchKey{}).(dispatch); ok && told.of == msg {
		k.name, k.hook = cmp.Or(told.name, k.name), told.hook
	}
	if k.name == "" {
		if c.recordsHandler(d) {
			d.claim.Fingerprint, err = c.handlerFingerprint(d)
		}
		return err
	}
	k.wanted = c.config.Wants != nil
	k.mark = newMark(d.key, k.name, message.HandlerNameFromCtx(ctx), d.claim.Fingerprint)
	d.kind = k
	if c.config.Fingerprint == nil && k.hook == commandHook { // the fingerprint is the type already
		return nil
	}
	if d.claim.Fingerprint, err = k.mark.fingerprint(); err != nil || k.hook != groupHook {
		return err
	}
	return c.identifyInGroup(d, msg)
}

// The messages of a cqrs bus have a type, and messages of different types often share a key, such as the ID of
// their order. Neither may pass for a duplicate of the other, so a claim records its message's type in its
// fingerprint. Outside groups the claim's ID does not depend on the type, so it
// matches the claims that were stored without one.

// typeMetadata is where Watermill's marshalers put the name of a message's type.
const typeMetadata = "name"

// hook says how a message has reached the consumer.
type hook int

const (
	noHook hook = iota // by a middleware
	eventHook
	groupHook
	commandHook
)

// kind is what a delivery knows about the type of its message. A message without a type has only of.
type kind struct {
	of   *message.Message
	name string
	hook hook
	mark mark
	// wanted means that Config.Wants has accepted the message, so its handler does not ignore it.
	wanted bool
	// clash means that the claim was last found to belong to another type.
	clash bool
	// bare is the claim of the key alone, while an event of a group has yet to look at it; see cqrs.go.
	bare *bareClaim
}

// mark is a fingerprint that has parts. It is stored as markPrefix and the parts, in a fingerprint's 32 bytes.
//
// Invariant: the layout and the digests are stored, and never change.
type mark struct {
	typ     [6]byte  // digest of the type's name; zero if the message has none
	handler [4]byte  // digest of the name of the router's handler
	content [16]byte // the start of the message's own fingerprint; zero if it has none
}

// markPrefix is the version of a fingerprint and six bytes, with which one digest in 2^48 begins by chance.
const markPrefix = "\x01\xfftyped"

// newMark salts the digests with the key, since metadata of that name may as well hold a person's name.
func newMark(key dedup.Key, typ, handler string, content dedup.Fingerprint) mark {
	digest := func(name string) []byte {
		sum := sha256.Sum256([]byte(dedup.JoinParts("oncebox mark 1", key.ID, name)))
		return sum[:]
	}
	return mark{[6]byte(digest(typ)), [4]byte(digest(handler)), contentOf(content)}
}

// newUntypedMark returns a mark that records only a handler.
func newUntypedMark(key dedup.Key, handler string) mark {
	return mark{handler: newMark(key, "", handler, dedup.Fingerprint{}).handler}
}

func contentOf(fingerprint dedup.Fingerprint) (content [16]byte) {
	if fingerprint.Declared() {
		copy(content[:], fingerprint.Bytes()[1:])
	}
	return content
}

// markOf splits a fingerprint. One that is no mark is all content.
func markOf(fingerprint dedup.Fingerprint) (m mark, typed bool) {
	parts, marked := bytes.CutPrefix(fingerprint.Bytes(), []byte(markPrefix))
	if !marked {
		return mark{content: contentOf(fingerprint)}, false
	}
	m = mark{[6]byte(parts), [4]byte(parts[6:]), [16]byte(parts[10:])}
	return m, m.typ != [6]byte{}
}

func (m mark) fingerprint() (dedup.Fingerprint, error) {
	return dedup.FingerprintFrom(bytes.Join([][]byte{[]byte(markPrefix), m.typ[:], m.handler[:], m.content[:]}, nil))
}

func (m mark) hasContent() bool { return m.content != [16]byte{} }

func (m mark) hasHandler() bool { return m.handler != [4]byte{} }

// contradicts reports whether both have contents, and they differ.
func (m mark) contradicts(other mark) bool {
	return m.hasContent() && other.hasContent() && subtle.ConstantTimeCompare(m.content[:], other.content[:]) == 0
}

// comparesContent reports whether the delivery has a fingerprint apart from its type and its handler.
func (d *delivery) comparesContent() bool {
	m, _ := markOf(d.claim.Fingerprint)
	return m.hasContent() && !isOfName(d.claim.Fingerprint, "handler", d.to.name)
}

// isOfName reports whether a fingerprint is the default one of the named handler or command.
func isOfName(fingerprint dedup.Fingerprint, what, name string) bool {
	byName, err := nameFingerprint(what, name)
	return err == nil && fingerprint.Equal(byName)
}

// typeAdvice is the way out for a message whose key another type holds.
const typeAdvice = "for a processor of package cqrs, set OnHandle to HandleEvent (a consumer for each handler), HandleGroupEvent or HandleCommand " +
	`instead of adding Middleware; for commands and plain handlers, put the type into Config.Key, as with Join(Metadata("name"), key)`

var errOtherType = fmt.Errorf("%w, because a message of another type has the key: %s", ErrKeyReused, typeAdvice)

var errMaybeIgnored = fmt.Errorf("%w; if the handler is a processor of package cqrs, it may ignore this type: set OnHandle instead of adding Middleware", ErrKeyReused)

// reused returns the reason for the verdict KeyReused.
func (d *delivery) reused() error {
	switch {
	case d.kind.clash:
		return errOtherType
	case d.kind.name != "" && d.kind.hook == noHook && !d.kind.wanted:
		return errMaybeIgnored
	}
	return ErrKeyReused
}

// decide is [dedup.Decide] for fingerprints that may have a type or a handler.
func (c *core) decide(ctx context.Context, d *delivery, held dedup.Record, now time.Time) dedup.Verdict {
	theirs, typed := markOf(held.Fingerprint)
	k := &d.kind
	if !typed && !theirs.hasHandler() && k.name == "" && d.to.name == "" {
		verdict := dedup.Decide(held, d.claim.Fingerprint, now)
		if verdict == dedup.KeyReused && c.hadFingerprint(d, held.Fingerprint) {
			verdict = dedup.Decide(held, dedup.Fingerprint{}, now)
		}
		return verdict
	}
	mine, both := k.mark, typed && k.name != ""
	if k.name == "" {
		mine, _ = markOf(d.claim.Fingerprint)
	}
	otherHandler := both && mine.handler != theirs.handler
	switch {
	case c.recordsHandler(d):
		otherHandler = held.Fingerprint.Declared() && !d.isOfOwnHandler(held.Fingerprint)
		d.to.heldByOther = otherHandler
		mine.content = [16]byte{} // at most the handler's name
	case !theirs.hasHandler() && d.isOfOwnHandler(held.Fingerprint): // it was stored without Config.Fingerprint
		theirs.content = [16]byte{}
	}
	k.clash = both && mine.typ != theirs.typ && !c.isSameType(d, theirs)
	switch {
	case k.clash:
		c.logFault(ctx, slog.LevelWarn, "messages of different types have the same key: only the first is handled", "next", typeAdvice)
		return dedup.KeyReused
	case k.hook == commandHook && isOfName(held.Fingerprint, "command", k.name):
		return dedup.Decide(held, dedup.Fingerprint{}, now) // it was stored without Config.Fingerprint
	case mine.contradicts(theirs) && !c.hadFingerprint(d, held.Fingerprint), d.to.heldByOther && c.staysWithOther(d, held):
		return dedup.KeyReused
	}
	verdict := dedup.Decide(held, dedup.Fingerprint{}, now)
	switch {
	case verdict != dedup.Replay:
	case otherHandler && (k.hook != noHook || c.recordsHandler(d)):
		c.logFault(ctx, slog.LevelWarn, "message is acked as a duplicate of one that another handler has handled", "claim", d.claim.ID.String(),
			"next", renameAdvice)
	case !typed && (k.hook == groupHook || k.hook == commandHook || c.aroundProcessor.Load()):
		c.logFault(ctx, slog.LevelWarn, "message is acked as a duplicate, but its claim does not say which type it was for", "claim", d.claim.ID.String(),
			"next", "such claims are from an earlier release or from Forestall; if several types share a key, check that this message was handled")
	}
	return verdict
}
