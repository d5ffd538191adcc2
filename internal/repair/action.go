package repair

// Action is something that an operator can do.
type Action interface {
	// Arguments returns the arguments with which the command does the same. They are not quoted, and leave out the
	// database, --who and --why.
	Arguments() []string
}

// Order says who asks for a change, and why. Actions embed it, and the audit trail keeps it. Do needs 1 to 255 bytes
// in each field; Plan needs neither.
type Order struct{ Who, Why string }
