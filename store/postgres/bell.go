package postgres

// Appended returns a channel that is signalled when this process commits messages; see [store.Outbox].
func (l *ledger) Appended() (rung <-chan struct{}, stop func()) { return l.bell.Listen() }

// SagasDue returns a channel that is signalled when a commit in this process makes an instance due; see [store.Sagas].
func (l *ledger) SagasDue() (rung <-chan struct{}, stop func()) { return l.sagaBell.Listen() }

// committed wakes the relays and saga runners for which a unit has committed work.
func (l *ledger) committed(left *outgoing) {
	if left.sent {
		l.bell.Ring()
	}
	if left.due {
		l.sagaBell.Ring()
	}
}
