package answers

import "github.com/oncebox/oncebox/cmd/internal/design"

// The values that the file has words for.
var (
	places = oneOf("one server", "several servers", "several regions").or(map[string]string{
		"single": "one server", "one": "one server", "multiple": "several servers", "cluster": "several servers",
		"kubernetes": "several servers", "global": "several regions", "distributed": "several regions",
	})
	second = oneOf("refuse", "wait").or(map[string]string{"reject": "refuse", "409": "refuse", "retry": "wait"})
	kinds  = oneOf("message", "request", "webhook", "saga", "job", "call").or(map[string]string{
		"http": "request", "endpoint": "request", "consumer": "message", "event": "message", "cron": "job", "workflow": "saga",
	})
	guards = oneOf("nothing", "transaction", "lease", "steps").or(map[string]string{"none": "nothing", "lock": "lease", "saga": "steps"})
	costs  = oneOf("money", "data", "patience", "nothing").or(map[string]string{
		"financial": "money", "loss": "money", "corruption": "data", "confusion": "patience", "none": "nothing",
	})
	senders = oneOf("double-click", "client-retry", "redelivery", "webhook-resend", "cron-overlap", "load-balancer").or(map[string]string{
		"user": "double-click", "browser": "double-click", "client": "client-retry", "app": "client-retry", "broker": "redelivery",
		"queue": "redelivery", "webhook": "webhook-resend", "cron": "cron-overlap", "job": "cron-overlap", "proxy": "load-balancer",
	})
	makers = oneOf("client", "server", "derived", "other").or(map[string]string{
		"provider": "other", "browser": "client", "hash": "derived", "backend": "server",
	})
	scopes = oneOf("user", "account", "tenant", "everyone").or(map[string]string{
		"global": "everyone", "customer": "user", "organization": "tenant", "merchant": "account",
	})
	kept     = oneOf("full", "code", "nothing").or(map[string]string{"all": "full", "body": "full", "status": "code", "none": "nothing"})
	recovery = measure(
		anyCase("roll back")+"|"+anyCase("repeat")+"( "+anyCase("within")+space+"("+long+"))?|"+
			anyCase("ask")+"|"+anyCase("decide")+"|"+anyCase("abandon")+"|"+anyCase("resume"),
		noRecovery, "roll back", "repeat within 23h", "ask", "decide", "abandon", "resume")
	bits = func() *value {
		bits := measure("[1-9][0-9]{0,2}("+space+anyCase("bit")+"[Ss]?)?", nil, "122 bits")
		bits.number = object{"type": "integer", "minimum": 1, "maximum": 999}
		return bits
	}()
)

func noRecovery(text string) string {
	if design.Nearest(text, []string{"retry", "try again", "just retry"}) == "" {
		return ""
	}
	return "trying again is not safe by itself: write `repeat within 23h` if the same key stays valid that long, or " +
		quoted([]string{"roll back", "ask", "decide", "abandon", "resume"})
}

// file is all that oncebox.yaml can say.
var file = fields{
	{"system", text{}, "The name of the system", []string{"name", "title", "service", "project"}},
	{"stack", fields{
		{"language", text{}, "The programming language, such as `Java`", nil},
		{"framework", text{}, "The framework of the handlers, such as `Spring`", nil},
		{"database", text{}, "The database that holds the system's data, such as `MySQL`", []string{"db"}},
		{"broker", text{}, "The message broker, such as `RabbitMQ`", []string{"queue", "messaging"}},
	}, "The technology stack, where the program does not show it", []string{"technology"}},
	{"runs", entries{value: places}, "Where the processes run", []string{"regions", "deployment", "instances", "concurrency"}},
	{"second-try", entries{value: second}, "What a duplicate gets while the first attempt is running: `refuse` rejects it at once, `wait` lets it wait for the answer", []string{"contended", "on-conflict"}},
	{"actions", names{each: action, shared: true}, "The operations that can be repeated, by their names in the program. Similar ones can share an entry: `reserve, release:`", []string{"consumers", "handlers", "endpoints"}},
	{"once", names{each: entries{value: anything, many: true}}, "The column, or combination of columns, that must be unique in each table: `invoice: order_id`", []string{"unique", "constraints"}},
}

// action is what can be said of an action.
var action = fields{
	{"does", text{}, "What it does, in a few words: `writes an invoice for each order`", []string{"what", "description", "executes"}},
	{"kind", entries{value: kinds}, "How it is triggered; only for actions that are not in the program", []string{"type"}},
	{"money", text{}, "What a second run costs, when that is money: `the customer is charged twice`", []string{"loss"}},
	{"data", text{}, "What a second run does to the data, when that is the worst", []string{"corruption"}},
	{"patience", text{}, "Whom a second run annoys or puzzles, when that is the worst", []string{"confusion"}},
	{"nothing", text{}, "Why a second run does no harm", []string{"harmless"}},
	{"damage", entries{value: costs}, "What a second run costs. Shorter: `money: the customer is charged twice`", []string{"impact", "cost"}},
	{"repeated-by", entries{value: senders, many: true}, "Where duplicates come from", []string{"retried-by", "retries", "sources", "again"}},
	{"repeated-for", entries{value: duration, alone: true}, "How late a duplicate can arrive", []string{"horizon"}},
	{"key", either{text{}, fields{
		{"of", text{}, "What the key is made of: `the order's id`", []string{"is", "from", "format"}},
		{"by", entries{value: makers}, "Who creates the key: the `client`, the `server` (this system), or an `other` company; `derived` means that it is computed from fields on each attempt", []string{"maker"}},
		{"example", text{}, "An example key: `order-61`", nil},
		{"bits", entries{value: bits}, "The number of random bits in a generated key: 122 for a random UUID", []string{"entropy", "random"}},
	}}, "The key that identifies an intent: `the order's id`", []string{"idempotency-key", "id"}},
	{"scope", entries{value: scopes, alone: true}, "The scope in which a key is unique, and why", []string{"unique-per"}},
	{"compare", entries{value: anything, many: true}, "The fields that must be equal under one key, and why: `cents: another amount is another payment`. `nothing` if none are compared", []string{"fingerprint", "fields"}},
	{"ignore", entries{value: anything, many: true}, "The fields that may differ between attempts, and why", []string{"exclude", "excluded"}},
	{"protected-by", entries{value: guards, alone: true}, "What makes it take effect once, if that is not oncebox: `the bank refuses a second transfer`", []string{"guard"}},
	{"recovery", entries{value: recovery, alone: true}, "How it recovers when its process dies: `roll back` if nothing was done yet, `repeat within 23h` if the same key stays valid that long, `ask` the provider, let an operator `decide`, `abandon` it, or `resume` with the next step", []string{"crash", "on-crash"}},
	{"lease", entries{value: duration, alone: true}, "How long an unresponsive process keeps the intent, and why", []string{"lock", "lock-timeout", "locked-for"}},
	{"timeout", entries{value: duration, alone: true}, "How long one run may take", []string{"expected", "takes"}},
	{"retention", entries{value: duration, alone: true}, "How long its keys are kept, and why", []string{"ttl", "expiry", "expires", "remembered"}},
	{"answers", entries{value: kept, alone: true}, "How much of its answers is stored, and what they contain: `an order number, nothing personal`", []string{"responses", "response"}},
	{"calls", entries{value: anything, many: true}, "The providers that it calls, as in `stripe` or `bank-transfer`", []string{"providers", "provider", "payments"}},
}
