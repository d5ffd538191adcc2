// Command oncebox is for operators of a store on Redis or Valkey. It has the commands of cmd/oncebox that apply to leased
// consumers. It is a module of its own, so that the other links no client of Redis. It reads these variables:
//
//	ONCEBOX_REDIS_URL     redis://host:6379/0, or rediss:// for TLS
//	                      with Sentinel: redis://sentinel:26379/0?master_name=shop&addr=other:26379
//	                      a cluster: redis://node:6379?cluster=true&addr=other:6379
//	ONCEBOX_REDIS_KEEPS   the services' Config.Keeps: ByService, ByReplicas(n) or MayForget
//	ONCEBOX_REDIS_PREFIX  their Config.Prefix, if they set it
//	ONCEBOX_GRACE         their Config.Grace, if they set it
//
// Exit status: 0 success, 1 failure, 2 usage error, 3 something is pending or needs attention.
package main

import (
	"github.com/redis/go-redis/v9/logging"

	"github.com/oncebox/oncebox/cmd/internal/program"
)

const (
	noOutbox = "this store has no outbox, so no message waits for a relay; for what needs an operator, see `oncebox stuck`"
	directly = "this store has no outbox to send from: `oncebox dead release --send` lets the intents run again, and publishes their messages"
)

func main() {
	logging.Disable() // its lines have addresses
	program.Program[database]{
		Variable: urlVariable, Example: "redis://host:6379/0", Place: "prefix", Keeps: "keys",
		Prepares: "Check the servers; nothing has to be created", Connect: connect, Examine: examineServers,
		Refused: map[string]string{
			"saga": program.NoSagas, "deferred": program.NoDeferral, "sweep status": program.NoSweeps, "versions": program.NoVersions,
			"consumers pause": program.NoPauses, "consumers resume": program.NoPauses,
			"restore": program.NoRestore, "outbox": noOutbox, "relay": noOutbox, "resend": directly, "dead redrive": directly,
			"dead book": "this store has no transaction to book in; see `oncebox records list`",
		},
	}.Main()
}
