package health

import (
	"log/slog"

	"github.com/oncebox/oncebox/store"
)

// roles is what a store can do beyond [Store]. It is found out once, in [New].
type roles struct {
	// probing is nil if the store can be asked only through its pool.
	probing store.Probing
	// allInUse reports whether that pool is known to be exhausted.
	allInUse func() bool
	// staysReady means that a busy store is told from one that is down: by one of the two above, or because it has no
	// limit and so is never busy.
	staysReady bool
}

func rolesOf(st Store) roles {
	r := roles{allInUse: func() bool { return false }}
	r.probing, r.staysReady = st.(store.Probing)
	if advising, is := st.(store.Advising); is {
		r.allInUse, r.staysReady = func() bool { return advising.AllInUse() > 0 }, true
	}
	if limited, is := st.(store.Limited); is && limited.MaxUnits() == 0 {
		r.staysReady = true
	}
	return r
}

// warnOfMissing logs if the store can't keep the promise that a busy process stays ready.
func (r roles) warnOfMissing(to *slog.Logger) {
	if r.staysReady {
		return
	}
	to.Warn("health: store lacks a role, and what it promises is off", "missing", "store.Probing or store.Advising",
		"risk", "a process whose connections are all in use is not ready",
		"next", "a wrapper must pass these roles on: embed the store's own type, such as *postgres.Store, instead of an interface")
}
