package headers

import "strings"

// The headers by which a saga's command names its instance.
const (
	SagaInstance = "oncebox_saga"
	SagaBegan    = "oncebox_saga_began"
)

// SagaRetention tells the receiver of a command how soon the key of its instance may start another. Without it, the
// receiver's provider keys name the time at which the instance began.
const SagaRetention = "oncebox_saga_retention"

// SagaLasting is set on an instance whose definition has asked for lasting keys, and on its commands.
const SagaLasting = "oncebox_saga_lasting"

// Timeless returns a value of [SagaBegan] without its time, which leaves the digest of a namespace or nothing.
func Timeless(began string) string {
	_, namespace, _ := strings.Cut(began, ".")
	return namespace
}
