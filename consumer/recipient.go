package consumer

import (
	"slices"

	"github.com/oncebox/oncebox/consumer/internal/routercheck"
	"github.com/oncebox/oncebox/dedup"
)

// A leased consumer may serve several handlers, and a message of one must not pass for a duplicate of another's. The
// second handler may turn up at any time, so without Config.Fingerprint every claim records its handler, in one of
// two forms:
//
//   - A [mark], which has no type if the message has none. It matches any fingerprint that is set later.
//   - The [nameFingerprint] of the handler, for a message without a type where there may be several handlers. Release
//     1f313ed stores and expects this form once it knows of several, and would take a mark for a reused key.

// recipient is the router's handler that has received a message.
type recipient struct {
	name string
	at   *routercheck.Place
	// several means that the consumer may be on another handler of this process too.
	several bool
	// heldByOther means that the claim was last found to have a fingerprint that is not this handler's.
	heldByOther bool
}

// renameAdvice is the way out for a handler that has met the claim of another.
const renameAdvice = "nothing, if the handler was renamed or shares its intents on purpose; otherwise give each handler a consumer with its own Name"

// staysWithOther reports whether a record of another handler makes the delivery's key a reused one. An unfinished record
// does so only if its handler is known to be there to finish it; see takeover.go.
func (c *core) staysWithOther(d *delivery, held dedup.Record) bool {
	return d.to.several && (held.Status.Terminal() || d.isOfAny(held.Fingerprint, c.places.Names()...))
}

// recordsHandler reports whether the handler's name stands in for the delivery's fingerprint.
func (c *core) recordsHandler(d *delivery) bool {
	return d.to.name != "" && c.config.Fingerprint == nil
}

// handlerFingerprint returns the fingerprint that records the handler of a message without a type.
func (c *core) handlerFingerprint(d *delivery) (dedup.Fingerprint, error) {
	if d.to.several || d.to.at == c.places.Late() { // such handlers are found one by one, also by other processes
		return nameFingerprint("handler", d.to.name)
	}
	return newUntypedMark(d.key, d.to.name).fingerprint()
}

// isOfOwnHandler reports whether a claim's fingerprint records the delivery's handler, or one that has the same wrapped
// function.
func (d *delivery) isOfOwnHandler(held dedup.Fingerprint) bool {
	if d.to.name == "" {
		return false
	}
	theirs, _ := markOf(held)
	// The mark of an event in a group is made before its key gets the type.
	return theirs.hasHandler() && theirs.handler == d.kind.mark.handler || d.isOfAny(held, d.to.name) || d.isOfAny(held, d.to.at.Names()...)
}

// isOfAny reports whether a claim's fingerprint records one of the named handlers.
func (d *delivery) isOfAny(held dedup.Fingerprint, names ...string) bool {
	theirs, _ := markOf(held)
	return slices.ContainsFunc(names, func(name string) bool {
		if theirs.hasHandler() {
			return theirs.handler == newUntypedMark(d.key, name).handler
		}
		return isOfName(held, "handler", name)
	})
}
