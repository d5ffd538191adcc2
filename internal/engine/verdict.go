package engine

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

// The messages of a cqrs bus have a type, and messages of different types often share a key, such as the ID of
// their order. Neither may pass for a duplicate of the other, so a claim records its message's type in its
// fingerprint. Outside groups the claim's ID does not depend on the type, so it
// matches the claims that were stored without one.

// kind is what a delivery knows about the type of its message. It is zero if the message has no type.
type kind struct {
	name  string
	hook  Hook
	parts typedFingerprint
	// clash means that the claim was last found to belong to another type.
	clash bool
	// bare is the claim of the key alone, while an event of a group has yet to look at it; see group.go.
	bare *bareClaim
}

// typedFingerprint is a fingerprint that has parts. It is stored as typedPrefix and the parts, in a fingerprint's 32 bytes.
//
// Invariant: the layout and the digests are stored, and never change.
type typedFingerprint struct {
	typ     [6]byte  // digest of the type's name; zero if the message has none
	handler [4]byte  // digest of the name of the router's handler
	content [16]byte // the start of the message's own fingerprint; zero if it has none
}

// typedPrefix is the version of a fingerprint and six bytes, with which one digest in 2^48 begins by chance.
const typedPrefix = "\x01\xfftyped"

// newTypedFingerprint salts the digests with the key, since metadata of that name may as well hold a person's name.
func newTypedFingerprint(key dedup.Key, typ, handler string, content dedup.Fingerprint) typedFingerprint {
	digest := func(name string) []byte {
		sum := sha256.Sum256([]byte(dedup.JoinParts("oncebox mark 1", key.ID, name)))
		return sum[:]
	}
	return typedFingerprint{[6]byte(digest(typ)), [4]byte(digest(handler)), contentOf(content)}
}

// newHandlerFingerprint returns a fingerprint that records only a handler.
func newHandlerFingerprint(key dedup.Key, handler string) typedFingerprint {
	return typedFingerprint{handler: newTypedFingerprint(key, "", handler, dedup.Fingerprint{}).handler}
}

func contentOf(fingerprint dedup.Fingerprint) (content [16]byte) {
	if fingerprint.Declared() {
		copy(content[:], fingerprint.Bytes()[1:])
	}
	return content
}

// splitFingerprint splits a fingerprint. One that has no parts is all content.
func splitFingerprint(fingerprint dedup.Fingerprint) (m typedFingerprint, typed bool) {
	parts, marked := bytes.CutPrefix(fingerprint.Bytes(), []byte(typedPrefix))
	if !marked {
		return typedFingerprint{content: contentOf(fingerprint)}, false
	}
	m = typedFingerprint{[6]byte(parts), [4]byte(parts[6:]), [16]byte(parts[10:])}
	return m, m.typ != [6]byte{}
}

func (m typedFingerprint) fingerprint() (dedup.Fingerprint, error) {
	return dedup.FingerprintFrom(bytes.Join([][]byte{[]byte(typedPrefix), m.typ[:], m.handler[:], m.content[:]}, nil))
}

func (m typedFingerprint) hasContent() bool { return m.content != [16]byte{} }

func (m typedFingerprint) hasHandler() bool { return m.handler != [4]byte{} }

// contradicts reports whether both have contents, and they differ.
func (m typedFingerprint) contradicts(other typedFingerprint) bool {
	return m.hasContent() && other.hasContent() && subtle.ConstantTimeCompare(m.content[:], other.content[:]) == 0
}

// Respelled returns the fingerprint of a call that clients spell in several ways, from those of the call as it was sent and in its usual
// spelling. It matches every call with one of the two. The usual one takes the place of a type and a handler, so a record
// that holds only the call as it was sent, as those up to v0.5.0 do, still matches.
func Respelled(asSent, usual dedup.Fingerprint) dedup.Fingerprint {
	start := contentOf(usual)
	made, _ := typedFingerprint{[6]byte(start[:]), [4]byte(start[6:]), contentOf(asSent)}.fingerprint() // it has the right length
	return made
}

// isRespelling reports whether two fingerprints match, of which one or both are from [Respelled].
func isRespelling(a, b dedup.Fingerprint) bool {
	first, firstHasParts := splitFingerprint(a)
	second, secondHasParts := splitFingerprint(b)
	usual := func(m typedFingerprint, hasParts bool) []byte {
		if hasParts {
			return slices.Concat(m.typ[:], m.handler[:])
		}
		return m.content[:len(m.typ)+len(m.handler)]
	}
	return (firstHasParts || secondHasParts) &&
		(!first.contradicts(second) || subtle.ConstantTimeCompare(usual(first, firstHasParts), usual(second, secondHasParts)) == 1)
}

// comparesContent reports whether the delivery has a fingerprint apart from its type and its handler.
func (d *delivery) comparesContent() bool {
	m, _ := splitFingerprint(d.claim.Fingerprint)
	return m.hasContent() && !isOfName(d.claim.Fingerprint, "handler", d.to.Name)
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
func (c *Core) reused(d *delivery) error {
	switch {
	case d.kind.clash:
		return errOtherType
	case (d.kind.name != "" || d.hidesType()) && d.kind.hook == NoHook && !c.config.Selects:
		return errMaybeIgnored
	}
	return ErrKeyReused
}

// decide is [dedup.Decide] for fingerprints that may have a type or a handler.
func (c *Core) decide(ctx context.Context, d *delivery, held dedup.Record, now time.Time) dedup.Verdict {
	if d.isCall() && isRespelling(held.Fingerprint, d.claim.Fingerprint) {
		return dedup.Decide(held, dedup.Fingerprint{}, now)
	}
	theirs, typed := splitFingerprint(held.Fingerprint)
	k := &d.kind
	if !typed && !theirs.hasHandler() && k.name == "" && d.to.Name == "" {
		verdict := dedup.Decide(held, d.claim.Fingerprint, now)
		if verdict == dedup.KeyReused && hadFingerprint(ctx, d, held.Fingerprint) {
			verdict = dedup.Decide(held, dedup.Fingerprint{}, now)
		}
		if verdict == dedup.Replay && d.hidesType() {
			return dedup.KeyReused
		}
		return verdict
	}
	mine, both := k.parts, typed && k.name != ""
	if k.name == "" {
		mine, _ = splitFingerprint(d.claim.Fingerprint)
	}
	otherHandler := both && mine.handler != theirs.handler
	switch {
	case c.recordsHandler(d):
		otherHandler = held.Fingerprint.Declared() && !d.isOfOwnHandler(held.Fingerprint)
		d.heldByOther = otherHandler
		if !c.config.DigestsPayload || !theirs.hasHandler() && (!otherHandler || !held.Status.Terminal()) { // a content is at most a handler's name
			mine.content = [16]byte{}
		}
	case !theirs.hasHandler() && d.isOfOwnHandler(held.Fingerprint): // it was stored without Config.Fingerprint
		theirs.content = [16]byte{}
	}
	k.clash = both && mine.typ != theirs.typ && !d.isSameType(theirs)
	switch {
	case k.clash:
		return dedup.KeyReused
	case k.hook == CommandHook && isOfName(held.Fingerprint, "command", k.name):
		return dedup.Decide(held, dedup.Fingerprint{}, now) // it was stored without Config.Fingerprint
	case mine.contradicts(theirs) && !hadFingerprint(ctx, d, held.Fingerprint), d.heldByOther && d.staysWithOther(held):
		return dedup.KeyReused
	}
	verdict := dedup.Decide(held, dedup.Fingerprint{}, now)
	switch {
	case verdict != dedup.Replay:
	case d.hidesType():
		return dedup.KeyReused
	case otherHandler && (k.hook != NoHook || c.recordsHandler(d)):
		c.LogFault(ctx, slog.LevelWarn, "message is acked as a duplicate of one that another handler has handled", "claim", d.claim.ID.String(),
			"next", renameAdvice)
	case !typed && (k.hook == GroupHook || k.hook == CommandHook):
		c.LogFault(ctx, slog.LevelWarn, "message is acked as a duplicate, but its claim does not say which type it was for", "claim", d.claim.ID.String(),
			"next", "such claims are from an earlier release or from Forestall; if several types share a key, check that this message was handled")
	}
	return verdict
}

// hidesType reports whether a processor may tell the message from another with its key and content, although its metadata has no name.
func (d *delivery) hidesType() bool {
	return d.kind.name == "" && !d.isCall() && d.message.AroundProcessor
}

// isSameType reports whether a claim was made for the type of a delivery, under another of its names.
func (d *delivery) isSameType(theirs typedFingerprint) bool {
	return d.id.keyHasType() || d.id.Typed != nil && slices.ContainsFunc(d.id.Typed.TypeNames(), func(name string) bool {
		return newTypedFingerprint(d.key, name, "", dedup.Fingerprint{}).typ == theirs.typ
	})
}

// hadFingerprint reports whether another deployment gives a delivery's message the fingerprint of a claim, or has given it that
// when it deferred it. One that has chosen no fingerprint has stored the digest of the payload.
func hadFingerprint(ctx context.Context, d *delivery, held dedup.Fingerprint) bool {
	if due := d.due(); due != nil && deferredID(due.Deferred, held) == due.ID {
		return true
	}
	theirs, _ := splitFingerprint(held)
	if !d.isCall() && contentOf(PayloadFingerprint(d.message.Payload)) == theirs.content {
		return true
	}
	return d.id.Typed != nil && slices.ContainsFunc(d.id.Typed.OtherFingerprints(ctx), func(other dedup.Fingerprint) bool {
		return contentOf(other) == theirs.content
	})
}
