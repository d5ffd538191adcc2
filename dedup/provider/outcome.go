package provider

// Outcome is the result of a call, as far as its answer shows.
type Outcome string

// The outcomes. Any other value counts as Unknown.
const (
	// Completed: the provider executed the call. The handler must still read the answer, which may report that a bank
	// declined.
	Completed Outcome = "completed"
	// Replayed: an earlier call took effect, and this answer reports it.
	Replayed Outcome = "replayed"
	// InFlight: an earlier call with this key is still being worked on.
	InFlight Outcome = "in_flight"
	// Mismatch: the provider has seen the key with other parameters. This call did nothing, and the outcome of the
	// earlier one is not reported.
	Mismatch Outcome = "mismatch"
	// Failed: a definitive failure without effect, such as a declined card. Many providers replay it to every retry
	// with this key.
	Failed Outcome = "failed"
	// Rejected: nothing happened and nothing was kept, as with a validation error, a 401 or a 429.
	Rejected Outcome = "rejected"
	// Unknown: the answer was lost, or does not say whether there was an effect.
	Unknown Outcome = "unknown"
)

// Settled reports whether it is known if the call had an effect. A Mismatch is not settled: it
// proves that an earlier call arrived, and that may have taken effect.
func (o Outcome) Settled() bool {
	switch o {
	case Completed, Replayed, Failed, Rejected:
		return true
	}
	return false
}

func (o Outcome) tookEffect() bool { return o == Completed || o == Replayed }

func (o Outcome) valid() bool {
	return o.Settled() || o == InFlight || o == Mismatch || o == Unknown
}

// Harmless reports whether the call certainly had no effect. A new generation may begin only if that holds for all
// calls of the current one, because its new keys would charge again.
func (o Outcome) Harmless() bool { return o == Failed || o == Rejected }
