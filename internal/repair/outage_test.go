package repair

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/unavailable"
	"github.com/oncebox/oncebox/store"
)

func TestOutageIn_TellsAServersFaultFromTheMessages(t *testing.T) {
	t.Parallel()
	aborted := store.ErrAborted.Error() + ": the handler has made it read-only before a write"
	for text, cause := range map[string]string{
		// As consumers have stored them.
		"commit: write what waits for it: ERROR: permission denied for sequence outbox_id (SQLSTATE 42501)":                                           "grant was missing",
		"ERROR: permission denied for table invoice (SQLSTATE 42501)":                                                                                 "grant was missing",
		`claim: ERROR: prepared statement "stmtcache_2614aed4bc693db0ecb3b6553b95d956" does not exist (SQLSTATE 26000)`:                               "pooler without prepared statements",
		"claim: ERROR: canceling statement due to statement timeout (SQLSTATE 57014)":                                                                 "time limit of a statement",
		"ERROR: canceling statement due to lock timeout (SQLSTATE 55P03)":                                                                             "table or row was locked",
		"claim: ERROR: cannot execute INSERT in a read-only transaction (SQLSTATE 25006)":                                                             "database only read",
		"failed to connect to `user=shop database=prices`: 127.0.0.1:1 (127.0.0.1): dial error: dial tcp 127.0.0.1:1: connect: connection refused":    "database was away",
		"failed to connect to `user=shop database=prices`: server error: FATAL: role \"shop\" is not permitted to log in (SQLSTATE 28000)":            "login refused",
		"pq: cannot execute INSERT in a read-only transaction":                                                                                        "database only read",
		"ask for prices: dial tcp 127.0.0.1:1: connect: connection refused":                                                                           "server was away",
		"ERROR: duplicate key value violates unique constraint \"invoice_once\" (SQLSTATE 23505)":                                                     "",
		"ERROR: value too long for type character varying(10) (SQLSTATE 22001)\nERROR: canceling statement due to statement timeout (SQLSTATE 57014)": "",
		"ERROR: no such customer (SQLSTATE P0001)":                                                                                                    "",
		"no such account": "",
		"":                "",
		// A handler has ended writing itself.
		"ERROR: cannot execute INSERT in a read-only transaction (SQLSTATE 25006)\n" + aborted:         "",
		aborted + ": commit: ERROR: cannot execute INSERT in a read-only transaction (SQLSTATE 25006)": "",
		aborted + ": pq: cannot execute INSERT in a read-only transaction":                             "",
		// As relays have.
		"nats: API error: code=503 err_code=10077 description=maximum messages exceeded":                                        "stream was full",
		"nats: API error: code=400 err_code=10002 description=resource limits exceeded for account":                             "JetStream was full",
		"nats: API error: code=429 err_code=10167 description=too many requests":                                                "JetStream was not ready",
		"nats: API error: code=400 err_code=10054 description=message size exceeds maximum allowed":                             "",
		"UNKNOWN_TOPIC_ID: This server does not host this topic ID.":                                                            "topic was made again",
		"SASL_AUTHENTICATION_FAILED: SASL Authentication failed.":                                                               "Kafka refused the login, or a right",
		"MESSAGE_TOO_LARGE: The request included a message larger than the max message size the server will accept.":            "",
		"cannot xadd message 0b7c: READONLY You can't write against a read only replica.":                                       "Redis was no master",
		"cannot xadd message 0b7c: OOM command not allowed when used memory > 'maxmemory'.":                                     "Redis was full",
		"broker has nacked it: the queue is full, or has failed":                                                                "queue was full",
		`broker has closed the channel: Exception (403) Reason: "ACCESS_REFUSED - access to exchange 'orders' refused"`:         "RabbitMQ refused a right",
		`broker has closed the channel: Exception (406) Reason: "PRECONDITION_FAILED - invalid expiration 'soon'"`:              "",
		"broker is unavailable: no confirmation: context deadline exceeded":                                                     "broker was away, or did not answer",
		"cannot produce message 0b7c: kafka server: Messages are rejected since there are fewer in-sync replicas than required": "Kafka was not ready",
		"headers: up to 200000 bytes are more than a frame of the broker's 131072":                                              "",
	} {
		found, is := outageIn(text)
		require.Equal(t, []any{cause, cause != ""}, []any{found, is}, text)
	}
}

func TestOutage_PlainWordsAreForCausesThatExist(t *testing.T) {
	t.Parallel()
	var causes []string
	for _, one := range slices.Concat(unavailable.Postgres, unavailable.Redis) {
		if one.Cause != "" {
			causes = append(causes, one.Cause)
		}
	}
	for _, one := range outages {
		causes = append(causes, one.cause)
	}
	for cause := range plainCauses {
		require.Contains(t, causes, cause)
	}
	for _, cause := range causes {
		require.NotContains(t, PlainCause(cause), "away")
	}
}
