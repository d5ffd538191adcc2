package doctor

import (
	"strconv"
	"time"
)

const (
	longTransaction = time.Hour
	longIdle        = 5 * time.Minute
)

func transactionChecks() []check {
	return []check{
		{Finding{
			Rule: "long-transaction", Severity: Risky,
			Means:  "A transaction has been open for more than an hour",
			Hurts:  "Vacuum cannot free rows that were deleted after it began, so all tables accumulate dead rows",
			Remedy: "Inspect it (SELECT * FROM pg_stat_activity WHERE pid = …), then end it with pg_terminate_backend",
		}, func(f Facts, find finder) {
			for _, one := range f.server.Transactions {
				if open := f.Now.Sub(one.Since); open > longTransaction {
					find(one.subject(), "open for %s", span(open))
				}
			}
		}},
		{Finding{
			Rule: "idle-transaction", Severity: Risky,
			Means:  "A transaction is idle, and no timeout is set to end it",
			Hurts:  "It holds its locks and its claim until it is terminated, as does any transaction whose client machine has died",
			Remedy: "Set idle_in_transaction_session_timeout to a minute or so for the role of the services",
		}, func(f Facts, find finder) {
			if f.server.Settings["idle_in_transaction_session_timeout"] != "0" {
				return
			}
			for _, one := range f.server.Transactions {
				if idle := f.Now.Sub(one.ChangedAt); one.Idle && idle > longIdle {
					find(one.subject(), "idle for %s", span(idle))
				}
			}
		}},
		{Finding{
			Rule: "prepared-transaction", Severity: Wrong,
			Means:  "A two-phase transaction was prepared, but neither committed nor rolled back",
			Hurts:  "It holds its locks and blocks vacuum, even after a restart. No timeout ends it",
			Remedy: "Find its name in pg_prepared_xacts, then COMMIT PREPARED or ROLLBACK PREPARED, as its coordinator has decided",
		}, func(f Facts, find finder) {
			for _, one := range f.server.Prepared {
				if open := f.Now.Sub(one.Since); open > longTransaction {
					find("transaction "+one.Transaction, "prepared %s ago", span(open))
				}
			}
		}},
	}
}

func (t openTransaction) subject() string {
	subject := "pid " + strconv.Itoa(int(t.PID))
	if t.Application != "" {
		subject += " (" + t.Application + ")"
	}
	return subject
}
