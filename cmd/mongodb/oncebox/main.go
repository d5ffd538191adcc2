// Command oncebox is for operators of a store on MongoDB. It has the commands of cmd/oncebox, except bench, and reads the
// address of the database from ONCEBOX_MONGODB_URL, as in mongodb://localhost/shop. It is a module of its own, so that the
// other links no driver of MongoDB.
//
// Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.
package main

import (
	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/program"
)

func main() {
	program.Program[database]{
		Variable: cli.MongoVariable, Example: "mongodb://host/shop", Place: "database", Keeps: "collections",
		Prepares: "Create the collections and their indexes", Connect: connect, Examine: examineStore,
	}.Main()
}
