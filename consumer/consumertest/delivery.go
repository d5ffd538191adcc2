package consumertest

import (
	"errors"
	"fmt"
	"strings"

	"github.com/oncebox/oncebox/consumer"
)

// Delivery is the result of delivering a message.
type Delivery struct {
	// Acked reports whether the message was acked. If not, a broker would redeliver it.
	Acked bool
	// Crashed reports whether the simulated process died, so that the message was neither acked nor nacked.
	Crashed bool
	// Runs is how often the handler ran; a duplicate does not run it.
	Runs int
	// Event is what the consumer last reported about the delivery; see [consumer.Config].OnEvent.
	Event consumer.Event
	// Err is why the message was nacked.
	Err error
}

// String summarizes the result in a few words.
func (d Delivery) String() string {
	switch {
	case d.Crashed:
		return "the process died"
	case !d.Acked:
		return fmt.Sprintf("nacked (%v)", d.reason())
	case d.Event.Kind == consumer.EventClaimed:
		return "handled and acked"
	case d.Event.Kind == consumer.EventDuplicate:
		return "acked as a duplicate"
	case d.Event.Kind == consumer.EventIgnored:
		return "ignored and acked"
	case d.Event.Kind == consumer.EventDead:
		return "kept as a dead letter and acked"
	}
	return fmt.Sprintf("acked (%s)", d.Event.Kind)
}

// reason is Err without the names of consumer and claim.
func (d Delivery) reason() error {
	if inner := errors.Unwrap(d.Err); inner != nil {
		return inner
	}
	return d.Err
}

// history summarizes all deliveries so far, in order.
func (h *Harness) history() string {
	var told []string
	times := 0
	for i, one := range h.past {
		times++
		if i+1 < len(h.past) && h.past[i+1].String() == one.String() {
			continue
		}
		if times > 1 {
			told = append(told, fmt.Sprintf("%v, %d times", one, times))
		} else {
			told = append(told, one.String())
		}
		times = 0
	}
	return strings.Join(told, "; then ")
}
