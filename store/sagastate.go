package store

// SagaStatus is the status of an instance.
type SagaStatus string

// The statuses of an instance.
const (
	// SagaRunning: its steps are being done.
	SagaRunning SagaStatus = "RUNNING"
	// SagaCompensating: its steps are being undone, the last one first.
	SagaCompensating SagaStatus = "COMPENSATING"
	// SagaCompleted: all steps are done. Terminal.
	SagaCompleted SagaStatus = "COMPLETED"
	// SagaRolledBack: all completed steps are compensated. Terminal.
	SagaRolledBack SagaStatus = "ROLLED_BACK"
	// SagaCompensationFailed: a step could not be undone. Parked until an operator decides.
	SagaCompensationFailed SagaStatus = "COMPENSATION_FAILED"
	// SagaStuck: a step failed permanently where compensation is not possible, or the instance can't be
	// worked on. Parked until an operator decides.
	SagaStuck SagaStatus = "STUCK"
	// SagaUnknown: it is unknown whether a step has taken effect. Parked until that is found out.
	SagaUnknown SagaStatus = "UNKNOWN"
)

// Ended reports whether the status is terminal.
func (s SagaStatus) Ended() bool { return s == SagaCompleted || s == SagaRolledBack }

// Parked reports whether an instance of this status needs an operator.
func (s SagaStatus) Parked() bool {
	return s == SagaCompensationFailed || s == SagaStuck || s == SagaUnknown
}

// SagaState is the progress of an instance.
type SagaState struct {
	// Status is its current status.
	Status SagaStatus
	// Undoing reports whether it is compensating, or was parked while compensating.
	Undoing bool
	// Step is the step to run or compensate; empty once the instance has ended.
	Step string
	// Sent means that the step's command is in flight or done. Awaiting means that its answer is outstanding.
	Sent, Awaiting bool
	// Attempts is how many runs of the step have failed.
	Attempts int
	// Generation counts the permitted executions of the step in this direction, from 1.
	Generation int
	// Done are the steps that have taken effect and are not undone, in order.
	Done []DoneStep
}

// DoneStep is a step that has taken effect.
type DoneStep struct {
	// Name is the step's name.
	Name string `json:"name"`
	// Generation is the execution that took effect.
	Generation int `json:"generation"`
	// InDoubt means that the step's outcome is unknown, and must be resolved before it is compensated.
	InDoubt bool `json:"in_doubt,omitempty"`
}
