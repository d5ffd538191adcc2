// Command oncebox is for operators of a store on Amazon DynamoDB. It has the commands of cmd/oncebox, except those for sagas
// and deferred messages, and bench. It is a module of its own, so that the other links no SDK. Region and credentials are
// found as by any program on the SDK. It also reads these variables:
//
//	ONCEBOX_DYNAMODB_TABLE        the name or the ARN of the store's table
//	ONCEBOX_DYNAMODB_URL          another endpoint than the region's, such as an emulator
//	ONCEBOX_DYNAMODB_ONLY_WRITER  true, if the services set Config.OnlyWriter
//	ONCEBOX_GRACE                 their Config.Grace, if they set it
//
// Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.
package main

import (
	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/program"
)

func main() {
	program.Program[database]{
		Variable: cli.DynamoVariable, Example: "oncebox", Place: "table", Keeps: "items",
		Prepares: "Create the table, and turn its TTL on", Connect: connect, Examine: examineTable,
		Refused: map[string]string{
			"saga": program.NoSagas, "deferred": program.NoDeferral, "sweep status": program.NoSweeps, "versions": program.NoVersions,
			"consumers pause": program.NoPauses, "consumers resume": program.NoPauses,
			"restore": program.NoRestore,
		},
	}.Main()
}
