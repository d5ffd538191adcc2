// Command oncebox is for operators of a store on Postgres. It inspects and repairs the state of consumers, the outbox and
// sagas in the database. It also creates and sweeps the tables, computes claim IDs, and generates the keys that encrypt
// stored answers.
//
// To keep secrets off the command line, it reads the connection string from ONCEBOX_POSTGRES_DSN, the keys from
// ONCEBOX_ANSWER_KEYS, and broker addresses from variables such as ONCEBOX_NATS_URL. Repair commands record the
// operator and the reason in the audit trail, and change nothing with --dry-run.
//
// Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.
//
// This package has the commands that need Postgres itself, and database.go opens it for the others. Those are in
// cmd/internal, and take roles of package store; start with package cli.
package main

import (
	"github.com/spf13/cobra"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/commands"
	"github.com/oncebox/oncebox/cmd/internal/design/designer"
	"github.com/oncebox/oncebox/cmd/internal/examine"
)

func main() { commands.Main(rootCommand(), openPostgres) }

func rootCommand() *cobra.Command {
	return commands.Root(commands.Own{
		Variable: cli.DSNVariable, Keeps: "tables", Doctor: examine.Command(examineStore), Migrate: migrateCommand(),
		Develop: []*cobra.Command{benchCommand(), designer.Command(factsOfDatabase)},
	})
}
