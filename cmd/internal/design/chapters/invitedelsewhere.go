package chapters

import (
	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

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
