package repair

import "time"

// DistrustClaims declares that claims may be missing, so that earlier work waits for an operator. It can't be undone.
type DistrustClaims struct {
	Order
	// Consumer names a consumer, guard, job or saga. Lost accepts a name that the store does not know.
	Consumer string
	Lost     bool
	// All covers everything but transactional consumers, in place of Consumer.
	All bool
	// Until is the time before which claims may be missing. Defaults to now.
	Until time.Time
	// For also distrusts what arrives within this time, up to 24 hours. It does not go with Until.
	For time.Duration
}

// Arguments implements [Action].
func (a DistrustClaims) Arguments() []string {
	line := commandLine{"claims", "distrust"}.text("--consumer", a.Consumer).on("--lost", a.Lost).on("--all", a.All)
	if a.Until.IsZero() {
		return line.text("--for", a.For.String())
	}
	return line.instant("--until", a.Until)
}
