package repair

// DecideRestoredSagas retries all instances that a restore has parked, once that restore has ended.
type DecideRestoredSagas struct {
	Order
	// TurnBack compensates the instances instead.
	TurnBack bool
}

// Arguments implements [Action].
func (a DecideRestoredSagas) Arguments() []string {
	if a.TurnBack {
		return []string{"saga", "turn-back", "--restored"}
	}
	return []string{"saga", "retry", "--restored"}
}
