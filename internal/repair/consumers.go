package repair

// ListConsumers finds all consumers, and the groups of Postgres streams.
type ListConsumers struct{}

// Arguments implements [Action].
func (ListConsumers) Arguments() []string { return []string{"consumers"} }

// PauseConsumer stops a consumer of a service in all its processes.
type PauseConsumer struct {
	Order
	Consumer string
}

// Arguments implements [Action].
func (a PauseConsumer) Arguments() []string { return []string{"consumers", "pause", a.Consumer} }

// ResumeConsumer lets a paused consumer go on.
type ResumeConsumer struct {
	Order
	Consumer string
}

// Arguments implements [Action].
func (a ResumeConsumer) Arguments() []string { return []string{"consumers", "resume", a.Consumer} }

// RetireConsumer declares that a consumer, or a group of a Postgres stream, is no longer meant to run.
type RetireConsumer struct {
	Order
	// Name is that of the consumer or group.
	Name string
	// Stream retires only the group in this stream, given by its table or topic. Optional.
	Stream string
	// Drop gives up the consumer's dead letters and deferred messages. It does not go with Stream.
	Drop bool
}

// Arguments implements [Action].
func (a RetireConsumer) Arguments() []string {
	return commandLine{"consumers", "retire", a.Name}.text("--stream", a.Stream).on("--drop", a.Drop)
}
