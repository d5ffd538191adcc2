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
	isOf := func(name string) bool {
		if theirs.hasHandler() {
			return theirs.handler == newUntypedMark(d.key, name).handler
		}
		return isOfName(held, "handler", name)
	}
	// The mark of an event in a group is made before its key gets the type.
	return theirs.hasHandler() && theirs.handler == d.kind.mark.handler || isOf(d.to.name) || slices.ContainsFunc(d.to.at.Names(), isOf)
}
