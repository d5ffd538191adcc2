package chapters

import (
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// elsewhere reports whether the stack is other than Go and PostgreSQL, so that it cannot use oncebox.
func elsewhere(plan design.Plan) bool {
	return !strings.EqualFold(plan.Language.Is, "Go") || !onPostgres(plan)
}

// onPostgres reports whether the database is PostgreSQL or unspecified.
func onPostgres(plan design.Plan) bool {
	return !plan.Database.Known() || strings.HasPrefix(strings.ToLower(plan.Database.Is), "postgres")
}

// onMySQL reports whether the database is MySQL or MariaDB.
func onMySQL(plan design.Plan) bool {
	database := strings.ToLower(plan.Database.Is)
	return strings.Contains(database, "mysql") || strings.Contains(database, "mariadb")
}

// bare reports whether an action is known to be unprotected.
func bare(a design.Action) bool { return a.Guard.Known() && a.Guard.Is == design.Nothing }

// goes returns a predicate for actions with one of these recovery paths.
func goes(paths ...design.Path) func(design.Action) bool {
	return func(a design.Action) bool {
		for _, one := range paths {
			if a.Recovery.Known() && a.Recovery.Is.Path == one {
				return true
			}
		}
		return false
	}
}

// leased reports whether an action has a record with a lease.
var leased = goes(design.Repeat, design.Ask, design.Decide, design.Abandon)

// of returns a predicate for actions of these kinds.
func of(kinds ...design.Kind) func(design.Action) bool {
	return func(a design.Action) bool {
		for _, one := range kinds {
			if a.Kind == one {
				return true
			}
		}
		return false
	}
}

// brokers maps brokers to their display names.
var brokers = map[string]string{
	"kafka": "Kafka", "nats": "NATS", "amqp": "RabbitMQ", "redis": "Redis",
	"sql": "the SQL queue", "go channel": "the Go channel",
}

// broker names who brings an action's messages.
func broker(a design.Action) string {
	if named, is := brokers[a.Broker.Is]; is {
		return named
	}
	return a.Broker.Or("the broker")
}

// upperFirst begins a sentence with a name.
func upperFirst(name string) string { return upper(plain(name)).String() }

// costs are what a second run costs, in a word.
var costs = []struct {
	is    design.Cost
	title string
	tone  document.Tone
}{
	{design.Money, "Money", document.Bad},
	{design.Records, "Data", document.Risky},
	{design.Patience, "Patience", ""},
	{design.None, "Nothing", document.Soft},
	{"", "Not said yet", document.Soft},
}
