package files

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

// runsOncebox reports whether oncebox is for this stack: Go on PostgreSQL.
func runsOncebox(plan design.Plan) bool {
	return strings.EqualFold(plan.Language.Is, "Go") && strings.HasPrefix(strings.ToLower(plan.Database.Or("postgres")), "postgres")
}

// pseudocode has the way of a request, what each action needs of it, and what to test.
func pseudocode(plan design.Plan) File {
	var all strings.Builder
	all.WriteString(Pseudocode())
	for _, one := range plan.Actions {
		all.WriteString("\n" + about(plain(one.Name), part{Action: one}) + "\n")
		line := func(name, value, why string) {
			if value = plain(value); value != "" {
				all.WriteString("    " + name + strings.Repeat(" ", max(1, 17-len(name))) + because(value, why) + "\n")
			}
		}
		line("idempotency_key", one.Key.Is.How, one.Key.Why)
		line("user_id", string(one.Scope.Is), one.Scope.Why)
		for _, field := range one.Compared {
			line("fingerprint", field.Is, field.Why)
		}
		way, why := one.Recovery.Is, one.Recovery.Why
		if !one.Recovery.Known() {
			way, why = permitted(one)
		}
		if way.Path != design.RollBack && way.Path != design.Resume {
			line("lease", design.Lasting(one.Lease.Or(design.UsualLease)), one.Lease.Why)
		}
		line("retention", design.Lasting(one.Retention.Or(design.UsualRetention)), one.Retention.Why)
		line("recovery path", paths[way.Path], why)
	}
	all.WriteString("\n" + text("reference/tests.txt"))
	return File{Name: "pseudocode.txt", Language: "text", Summary: "How a request is handled, the settings of each action, and what to test.", Content: all.String()}
}

// paths say what becomes of an action whose process has died.
var paths = map[design.Path]string{
	design.RollBack: "nothing was committed, so the next attempt runs: insert the row as COMPLETED in the transaction of the effect",
	design.Repeat:   "make the same call with the same key, as long as the remote service recognises it",
	design.Ask:      "look up the outcome at the remote service, then complete the row or run again",
	design.Decide:   "an operator determines the outcome and decides",
	design.Abandon:  "set it FAILED, and never run it again",
	design.Resume:   "resume at the first incomplete step, or compensate the completed ones",
}

// Reference returns the table definition for systems without oncebox: for MySQL and MariaDB, or else for PostgreSQL.
func Reference(plan design.Plan) string { return text("reference/" + dialect(plan) + ".sql") }

// dialect is the database whose SQL is written.
func dialect(plan design.Plan) string {
	database := strings.ToLower(plan.Database.Is)
	if strings.Contains(database, "mysql") || strings.Contains(database, "mariadb") {
		return "mysql"
	}
	return "postgresql"
}

// Pseudocode returns the steps for handling a request with the table of [Reference].
func Pseudocode() string { return text("reference/once.txt") }

// text is an embedded file.
func text(name string) string {
	content, err := texts.ReadFile(name)
	if err != nil {
		panic(err) // it is compiled in
	}
	return string(content)
}
