package repair

// BeginRestore declares that the database was restored from a backup. Outside effects with an earlier cause then wait for an operator.
// Do it before the services start. It can't be undone.
type BeginRestore struct{ Order }

// Arguments implements [Action].
func (BeginRestore) Arguments() []string { return []string{"restore", "begin"} }

// EndRestore declares that the replay has caught up. If a service has only suspected a restore, it declares that nothing was lost.
type EndRestore struct{ Order }

// Arguments implements [Action].
func (EndRestore) Arguments() []string { return []string{"restore", "end"} }
