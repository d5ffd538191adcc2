package saga

import (
	"github.com/oncebox/oncebox/internal/wrapper"
	"github.com/oncebox/oncebox/store"
)

// roles is what a store can do beyond [Store]. It is found out once, in [NewRunner].
type roles struct {
	// watched carries a promise, and is nil if it is missing; see lookForNewer.
	watched store.Watched
	// distrusting is nil if it is missing; see holdStep.
	distrusting store.Distrusting

	// maxUnits is how many transactions can be open at once; 0 if there is no limit, or none is known. Workers beyond
	// it only wait for each other.
	maxUnits int
	// next returns the log attribute with the command that an operator runs next, if the store knows it.
	next func(arguments ...string) []any
}

func rolesOf(st Store) roles {
	r := roles{next: func(...string) []any { return nil }}
	behind, _ := wrapper.Behind(st)
	r.watched, _ = behind.(store.Watched)
	r.distrusting, _ = st.(store.Distrusting)
	if limited, is := st.(store.Limited); is {
		r.maxUnits = limited.MaxUnits()
	}
	if advising, is := st.(store.Advising); is {
		r.next = func(arguments ...string) []any { return []any{"next", advising.Command(arguments...)} }
	}
	return r
}
