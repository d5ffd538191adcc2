package engine

// AckReasons is the number of the last reason for an ack.
const AckReasons = int(ackForeignRedrive)

// Reason returns the number of the reason for an ack, from 1.
func (o Outcome) Reason() int { return int(o.reason) }
