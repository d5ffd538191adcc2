package chapters

import (
	"path"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// tools are modules that invite a mistake.
var tools = []struct{ module, rule, name, then, here string }{
	{
		"github.com/ThreeDotsLabs/watermill", "deduplicator", "Watermill’s `Deduplicator`",
		"It marks a message as seen before the handler runs. If the handler fails, the redelivery is dropped as a duplicate, and the message is lost.",
		"A claim commits or rolls back together with the handler’s writes.",
	},
	{
		"github.com/ThreeDotsLabs/watermill-nats", "nats-auto-ack", "watermill-nats without `ManualAck`",
		"It acks automatically, even when the process stops or the handler fails, so messages in flight are lost.",
		"`consumer/nats` acks only after COMMIT. Watermill’s own adapter needs `ManualAck`.",
	},
	{
		"github.com/ThreeDotsLabs/watermill-kafka", "kafka-newest-offset", "watermill-kafka’s first start",
		"A new consumer group starts at the newest record. Earlier records are never handled.",
		"`consumer/kafka` begins with the oldest.",
	},
	{
		"github.com/twmb/franz-go", "kafka-auto-commit", "Kafka’s auto-commit",
		"franz-go commits records once they have been polled. A crash loses the records in flight.",
		"`consumer/kafka` commits what was acked. A client of your own needs `DisableAutoCommit` or `AutoCommitMarks`.",
	},
	{
		"github.com/ThreeDotsLabs/watermill-amqp", "amqp-unconfirmed", "RabbitMQ without confirms",
		"A publisher that does not wait for confirms can report success for a message that the broker never received.",
		"The outbox waits for the broker’s answer. A publisher of your own needs `ConfirmDelivery`.",
	},
	{
		"github.com/ThreeDotsLabs/watermill-redisstream", "", "An entry that Watermill did not add",
		"watermill-redisstream can’t read it, and ends the subscription.",
		"`consumer/redis` reads the entries of any producer.",
	},
	{
		"github.com/jackc/pgx/v5", "pool-in-handler", "Using the pool in a handler",
		"Those writes commit without the claim, and a redelivery repeats them.",
		"Handlers take their transaction from `postgres.TxFrom`. In tests `postgres.GuardPool` finds those that don’t.",
	},
}

// invitedMistakes are those that the parts of this system suggest.
func invitedMistakes(plan design.Plan) (invited []mistake) {
	if elsewhere(plan) {
		return invitedElsewhere(plan)
	}
	for _, one := range tools {
		from := imported(plan, one.module)
		if len(from) == 0 {
			from = builtWith(plan, path.Base(one.module))
		}
		if len(from) > 0 && (one.rule != "pool-in-handler" || !plan.Store.Known()) {
			invited = append(invited, mistake{document.Textf(one.name), document.Textf(one.then), plan.Textf(one.here), from, one.rule})
		}
	}
	invited = append(invited, payingMistakes(plan)...)
	switch plan.Store.Is.Name {
	case design.MongoDB:
		return append(invited, mongoMistakes(plan)...)
	case design.Redis, design.DynamoDB:
		return append(invited, storeMistakes(plan, itemsMistakes[plan.Store.Is.Name])...)
	}
	return append(invited, mistake{
		name: document.Textf("Catching a unique violation"),
		then: document.Textf("PostgreSQL has already aborted the transaction, and its COMMIT becomes a ROLLBACK."),
		here: document.Textf("Write `ON CONFLICT DO NOTHING`. A handler that hides such an error fails before COMMIT."),
		from: plan.Database.From,
	})
}

// storeMistakes takes for each its name, its consequence, and what to do.
func storeMistakes(plan design.Plan, all [][3]string) (invited []mistake) {
	for _, one := range all {
		invited = append(invited, mistake{name: plain(one[0]), then: document.Textf(one[1]), here: document.Textf(one[2]), from: plan.Store.From})
	}
	return invited
}

// payingMistakes are about calls to providers.
func payingMistakes(plan design.Plan) []mistake {
	calls := those(plan, func(a design.Action) bool { return len(a.Calls) > 0 })
	if len(calls) == 0 {
		return nil
	}
	from := func(a design.Action) (from []document.Source) {
		for _, one := range a.Calls {
			from = append(from, one.From...)
		}
		return from
	}
	inside := some(calls, func(a design.Action) bool { return a.Guard.Is == design.Transaction })
	outside := some(calls, func(a design.Action) bool { return a.Guard.Is == design.Lease })
	call := mistake{
		name: document.Textf("A call to a provider inside a transaction"),
		then: plan.Textf("The card is charged, COMMIT fails, and the next attempt charges it again."),
		here: document.Textf("Protect %s with a lease instead of a transaction.", called(calls)),
		from: sources(calls, from),
	}
	switch {
	case len(inside) > 0:
		call.here = document.Textf("%s %s it. Effects outside the database belong in a leased consumer.", called(inside), verb(len(inside), "does", "do")).Toned(document.Bad)
		call.from = sources(inside, from)
	case len(outside) > 0:
		call.here = document.Textf("No transaction %s open while %s %s.", map[bool]string{true: "may be", false: "is"}[elsewhere(plan)], called(outside), verb(len(outside), "runs", "run"))
		call.from = sources(outside, from)
	}
	invited := []mistake{call}
	if from := imported(plan, "github.com/stripe/stripe-go"); len(from) > 0 {
		invited = append(invited, mistake{
			name: document.Textf("A key made by stripe-go"),
			then: document.Textf("If no key is set, it generates a new one for each call, so a second run is a second charge."),
			here: document.Textf("`provider.NewTransport` replaces it with the intent’s provider key. Every Stripe client needs that transport."), from: from,
		})
	}
	return invited
}

// builtWith returns the sources that name this part of the stack.
func builtWith(plan design.Plan, name string) (from []document.Source) {
	stack := []design.Fact[string]{plan.Language, plan.Framework, plan.Database, plan.Broker}
	for _, one := range plan.Actions {
		stack = append(stack, one.Broker)
	}
	for _, one := range stack {
		if strings.Contains(strings.ToLower(one.Is), name) {
			from = append(from, one.From...)
		}
	}
	return from
}

// othersTools are parts of other stacks that invite a mistake, by a word of their names.
var othersTools = []struct{ word, name, then, instead string }{
	// https://docs.spring.io/spring-framework/reference/data-access/transaction/declarative/annotations.html
	{"spring", "`@Transactional` on a method that its own class calls", "Spring opens no transaction then: the key stays, and the work is lost.",
		"Call it through another bean."},
	// https://docs.celeryq.dev/en/stable/userguide/tasks.html
	{"celery", "Celery’s early acks", "By default a task is acknowledged before it runs. A worker that is killed loses it.",
		"Set `acks_late`, and let the key stop the second run."},
	// https://github.com/sidekiq/sidekiq/wiki/Reliability
	{"sidekiq", "Sidekiq’s basic fetch", "A job leaves Redis before it runs. A process that crashes loses it.",
		"Record the job in the database first, and poll for unfinished jobs."},
	// https://laravel.com/docs/queues#job-expirations-and-timeouts
	{"laravel", "`retry_after` below a job’s `timeout`", "A second worker begins while the first is still running.",
		"Make `retry_after` the longer one, and let the key stop the second run."},
	// https://kafka.apache.org/documentation/#consumerconfigs_enable.auto.commit
	{"kafka", "Kafka’s `enable.auto.commit`", "It is on by default, and periodically commits records that may still be in flight. A crash loses them.",
		"Switch it off, and commit after the database has."},
	// https://www.rabbitmq.com/docs/nack
	{"rabbitmq", "Requeueing in RabbitMQ without a delay", "It is redelivered at once, and one that always fails arrives thousands of times a second.",
		"Delay it in a queue with a time to live, and count its attempts."},
	// https://dev.mysql.com/doc/refman/8.4/en/innodb-consistent-read.html
	{"mysql", "Looking for the key first, in MySQL", "Under REPEATABLE READ, its default, a transaction does not see what was committed since its first read.",
		"Insert the key, and read the row only if it already existed."},
	{"redis", "`SETNX`, then the work", "When the work fails, the next attempt is dropped as a duplicate, and the work is never done.",
		"Write key and effect in one transaction of the database."},
}

func invitedElsewhere(plan design.Plan) (invited []mistake) {
	for _, one := range othersTools {
		if from := builtWith(plan, one.word); len(from) > 0 {
			invited = append(invited, mistake{
				name: document.Textf(one.name), then: document.Textf(one.then), here: document.Textf(one.instead), from: from,
			})
		}
	}
	if len(invited) == 0 {
		invited = append(invited, mistake{
			name: document.Textf("Marking first, working later"),
			then: document.Textf("When the work fails, the next attempt is dropped as a duplicate, and the work is never done."),
			here: document.Textf("Write key and effect in one transaction."), from: once(plan.Language.From, plan.Database.From),
		})
	}
	return append(invited, payingMistakes(plan)...)
}
