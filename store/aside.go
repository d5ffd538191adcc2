package store

// Watchful is the role of a [Unit] that detects a handler which seems to write outside its transaction. Consumers
// warn about such handlers.
type Watchful interface {
	// Aside is called after Commit. It returns a human-readable observation and remedy. Both are empty if the handler
	// used the unit's transaction, nothing suspicious was seen, or the consumer was already reported.
	Aside() (seen, remedy string)
}
