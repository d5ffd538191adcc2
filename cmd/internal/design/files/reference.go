package files

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
)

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
