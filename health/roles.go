package health

import (
	"log/slog"

	"github.com/oncebox/oncebox/internal/roles"
)

// warnOfMissingRoles logs if a busy store can't be told from one that is down. A busy process would then not stay ready.
func warnOfMissingRoles(st *roles.Store, to *slog.Logger) {
	neverBusy := st.Limited != nil && st.Limited.MaxUnits() == 0
	if st.Probing != nil || st.Advising != nil || neverBusy {
		return
	}
	to.Warn("health: store lacks a role, and what it promises is off", "missing", "store.Probing or store.Advising",
		"risk", "a process whose connections are all in use is not ready",
		"next", "a wrapper must pass these roles on: embed the store's own type, such as *postgres.Store, instead of an interface")
}
