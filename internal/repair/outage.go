package repair

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/oncebox/oncebox/internal/unavailable"
)

var sqlStateIn = regexp.MustCompile(`SQLSTATE ([0-9A-Z]{5})\b`)

// outages match the error texts that indicate an outage rather than a bad message.
var outages = []struct {
	text  *regexp.Regexp
	cause string
}{
	// Kafka, as franz-go's kerr and sarama's errors.go have its errors.
	{regexp.MustCompile(`\b(UNKNOWN_TOPIC_ID|INCONSISTENT_TOPIC_ID): `), "topic was made again"},
	{regexp.MustCompile(`\bUNKNOWN_TOPIC_OR_PARTITION: |kafka server: Request was for a topic or partition that does not exist`), "topic was missing"},
	{regexp.MustCompile(`\b(SASL_AUTHENTICATION_FAILED|(TOPIC|CLUSTER|TRANSACTIONAL_ID)_AUTHORIZATION_FAILED): |` +
		`kafka server: (SASL Authentication failed|The client is not authorized)`), "Kafka refused the login, or a right"},
	{regexp.MustCompile(`\b(UNKNOWN_SERVER_ERROR|POLICY_VIOLATION|TRANSACTION_ABORTABLE|INVALID_TXN_STATE|CONCURRENT_TRANSACTIONS|` +
		`OUT_OF_ORDER_SEQUENCE_NUMBER|UNKNOWN_PRODUCER_ID|OPERATION_NOT_ATTEMPTED): |` +
		`kafka server: (In the middle of a leadership election|Tried to send a message to a replica|Request exceeded|Messages are )|` +
		`kafka: client has run out of available brokers`), "Kafka was not ready"},
	// JetStream, as nats-server's errors.json has its errors.
	{regexp.MustCompile(`nats: API error: code=503 err_code=10077 `), "stream was full"},
	{regexp.MustCompile(`nats: API error: code=\d+ err_code=(10002|10023|10028|10047) `), "JetStream was full"},
	{regexp.MustCompile(`nats: API error: (code=5\d\d |code=\d+ err_code=(10158|10167) )`), "JetStream was not ready"},
	{regexp.MustCompile(`no stream takes the topic's subject`), "stream was missing"},
	// RabbitMQ, with the reply codes of AMQP 0-9-1.
	{regexp.MustCompile(`broker has nacked it: `), "queue was full"},
	{regexp.MustCompile(`broker has returned it: `), "queue was missing"},
	{regexp.MustCompile(`Exception \(404\) `), "exchange was missing"},
	{regexp.MustCompile(`Exception \(403\) `), "RabbitMQ refused a right"},
	{regexp.MustCompile(`Exception \((320|506|541)\) `), "RabbitMQ was not ready"},
	{regexp.MustCompile(`not connected to AMQP`), "broker was away"}, // watermill-amqp
	// lib/pq names no SQLSTATE.
	{regexp.MustCompile(`pq: .* in a read-only transaction`), "database only read"},
	{regexp.MustCompile(`pq: permission denied for `), "grant was missing"},
	{regexp.MustCompile(`pq: (the database system is|terminating connection|sorry, too many clients|remaining connection slots)`), "database was stopped"},
	// Any server.
	{regexp.MustCompile(`^broker is unavailable: `), "broker was away, or did not answer"},
	{regexp.MustCompile("failed to connect to `"), "database was away"}, // pgx
	{regexp.MustCompile(`connect: (connection refused|no route to host|network is unreachable)|dial tcp .*i/o timeout|: (connection reset by peer|broken pipe)`), "server was away"},
}

// madeReadOnly is what the Postgres store adds to a refused write that is the handler's fault. Such a write has the
// SQLSTATE of one on a standby.
const madeReadOnly = "the handler has made it read-only"

// outageIn reports whether an error text indicates an outage, and returns the cause. The cause never quotes the text.
func outageIn(text string) (cause string, is bool) {
	if strings.Contains(text, madeReadOnly) {
		return "", false
	}
	if states := sqlStateIn.FindAllStringSubmatch(text, -1); len(states) > 0 {
		for _, state := range states {
			if cause, is = outageState(state[1]); !is {
				return "", false
			}
		}
		return cause, true
	}
	for _, one := range unavailable.Redis {
		if one.Cause != "" && strings.Contains(": "+text, ": "+one.Prefix) {
			return one.Cause, true
		}
	}
	for _, one := range outages {
		if one.text.MatchString(text) {
			return one.cause, true
		}
	}
	return "", false
}

func outageState(state string) (cause string, is bool) {
	for _, one := range unavailable.Postgres {
		if one.Cause != "" && strings.HasPrefix(state, one.Prefix) {
			return one.Cause, true
		}
	}
	return "", false
}

// plainCauses are the words for people, where they differ from the cause that --json gives and programs compare.
var plainCauses = map[string]string{
	"database only read":                  "read-only database",
	"transactions in each other's way":    "deadlock or conflict",
	"time limit of a statement":           "statement timeout",
	"Redis was no master":                 "read-only Redis replica",
	"Redis refused the login, or a right": "Redis refused the login or a permission",
	"Kafka refused the login, or a right": "Kafka refused the login or a permission",
	"RabbitMQ refused a right":            "RabbitMQ refused a permission",
	"topic was made again":                "topic was recreated",
	"broker was away":                     "broker unavailable",
	"broker was away, or did not answer":  "broker unavailable, or did not answer",
	"database was away":                   "database unavailable",
	"server was away":                     "server unavailable",
}

// PlainCause returns the Cause of an [Outage] as it is printed for people.
func PlainCause(cause string) string { return cmp.Or(plainCauses[cause], cause) }
