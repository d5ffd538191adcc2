package store

// Advising is an optional role of a store that adds diagnostic hints to error reports.
type Advising interface {
	// AllInUse returns the connection limit if all connections are in use, and 0 otherwise.
	AllInUse() int
	// Command returns the shell command that runs oncebox with these arguments against this store.
	Command(arguments ...string) string
}
