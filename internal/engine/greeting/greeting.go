// Package greeting lets a consumer tell the metrics its name before its first event, so that its counters exist at 0.
//
// All that a consumer has of the metrics is the function in its OnEvent, and a program's own function must get no event
// but those that are documented. So the metrics declare theirs here, and only that is greeted. It takes a registry, because
// the released configurations have no other field for the metrics.
package greeting

import (
	"reflect"
	"sync"
)

// accepting holds the addresses of code. Values of one method share theirs, whatever the receiver.
var accepting sync.Map

// Accept declares that hook, and that method of any other receiver, takes an event without a kind.
func Accept[Hook any](hook Hook) { accepting.Store(reflect.ValueOf(hook).Pointer(), true) }

// Accepts reports whether hook, which is a function or nil, was declared with [Accept].
func Accepts[Hook any](hook Hook) bool {
	_, does := accepting.Load(reflect.ValueOf(hook).Pointer())
	return does
}
