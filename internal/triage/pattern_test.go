package triage_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

func TestPattern_KeepsTheNamesAndStateOfPostgresAndNoValue(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	conn, err := db.Pool.Acquire(t.Context())
	require.NoError(t, err)
	defer conn.Release()
	_, err = conn.Exec(t.Context(), `
CREATE DOMAIN pg_temp.iso3 AS text CHECK (length(VALUE) = 3);
CREATE TEMP TABLE users2 (id text PRIMARY KEY, name varchar(3), land pg_temp.iso3, EXCLUDE (name WITH =));
CREATE TEMP TABLE invoice (payer text NOT NULL REFERENCES users2, cents int CHECK (cents > 0));
CREATE TEMP TABLE parted (id text) PARTITION BY LIST (id);
INSERT INTO users2 VALUES ('secret', 'ann');
INSERT INTO invoice VALUES ('secret', 1)`)
	require.NoError(t, err)
	const same = "" // as Postgres wrote it
	for statement, want := range map[string]string{
		`INSERT INTO invoice VALUES ('secret', -1)`:       `new row for relation "invoice" violates check constraint "invoice_cents_check"`,
		`INSERT INTO invoice VALUES ('secret2', 1)`:       same,
		`INSERT INTO invoice VALUES (NULL, 1)`:            same,
		`INSERT INTO invoice VALUES ('secret', now())`:    same,
		`INSERT INTO invoice (line2) VALUES ('secret')`:   same,
		`INSERT INTO users2 VALUES ('secret')`:            same,
		`INSERT INTO users2 VALUES ('secret2', 'ann')`:    same,
		`INSERT INTO users2 VALUES ('', 'secret')`:        same,
		`INSERT INTO users2 VALUES ('', '', 'secret')`:    same,
		`INSERT INTO parted VALUES ('secret')`:            same,
		`DELETE FROM users2`:                              same,
		`SELECT users2.line2 FROM users2`:                 same,
		`SELECT FROM orders_v2`:                           same,
		`SELECT 1 / 0`:                                    same,
		`SELECT 'secret'::int`:                            `invalid input syntax for type integer: #`,
		`SELECT '{"name":"secret"}'::uuid`:                `invalid input syntax for type uuid: #`,
		`SELECT '" ERROR: column "secret" does not'::int`: `invalid input syntax for type integer: #`,
	} {
		_, err := conn.Exec(t.Context(), statement)
		var fault *pgconn.PgError
		require.ErrorAs(t, err, &fault, statement)
		if want == same {
			want = fault.Message
		}
		require.NotContains(t, want, "secret")
		require.Equal(t, "order #: ERROR: "+want+" (SQLSTATE "+fault.Code+")", triage.Pattern(fmt.Sprintf("order %q: %v", "secret", err)))
		require.Equal(t, "pq: "+want, triage.Pattern("pq: "+fault.Message))
		require.Equal(t, "pq: "+want+" at column # ("+fault.Code+")", triage.Pattern("pq: "+fault.Message+" at column 8 ("+fault.Code+")"))
	}
}

func TestPattern_KeepsNothingThatOnlyLooksLikeANameOrAState(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 190)
	for reason, want := range map[string]string{
		`ERROR: relation "mother" does not exist (SQLSTATE P0001)`:                  `ERROR: relation # does not exist (SQLSTATE P0001)`,
		`ERROR: column "ann@example.org" does not exist (SQLSTATE 42703)`:           `ERROR: column # does not exist (SQLSTATE 42703)`,
		`ERROR: role "ann" does not exist (SQLSTATE 42704)`:                         `ERROR: role # does not exist (SQLSTATE 42704)`,
		`ERROR: value "99999" is out of range for type smallint (SQLSTATE 22003)`:   `ERROR: value # is out of range for type smallint (SQLSTATE 22003)`,
		`ERROR: bad: "a (SQLSTATE 12345) key: metadata "ann": b" (SQLSTATE 22P02)`:  `ERROR: bad: # (SQLSTATE 22P02)`,
		`ERROR: invalid byte sequence for encoding "UTF8": 0xe4 0x6e (SQLSTATE 22)`: `ERROR: invalid byte sequence for encoding #: # # (SQLSTATE #)`,
		`FEHLER: Spalte „a“ existiert nicht (SQLSTATE 42703), order 7`:              `FEHLER: Spalte # existiert nicht (SQLSTATE 42703), order #`,
		`pq: no delivery to this postcode (23514)`:                                  `pq: no delivery to this postcode (#)`,
		`pq: no delivery to "Ann" (22301)`:                                          `pq: no delivery to # (#)`,
		`ERROR: body "it failed (SQLSTATE 23514) for Ann"`:                          `ERROR: body # (SQLSTATE 23514) #`,
		`pq: no stock of item 17 (P0001)`:                                           `pq: no stock of item # (P0001)`,
		`body 'ERROR: column "ann" does not exist (SQLSTATE 42703)'`:                `body #`,
		`column "ann" does not exist`:                                               `column # does not exist`,
		`fingerprint: value "ann" is no field of the schema`:                        `fingerprint: value # is no field of the schema`,
		`Headers: the value of "ann" holds a control character or bad UTF-8`:        `Headers: the value of # holds a control character or bad UTF-8`,
		long + `: ERROR: division by zero (SQLSTATE 22012)`:                         long + `: ERROR: d… (SQLSTATE 22012)`,
	} {
		require.Equal(t, want, triage.Pattern(reason))
	}
}

func TestPattern_KeepsConfiguredNames(t *testing.T) {
	t.Parallel()
	msg := message.NewMessage("1", []byte(`{"line2": "secret", "empty": ""}`))
	var reasons []string
	for _, by := range []consumer.Keyer{consumer.JSONFields("order.id"), consumer.JSONFields("empty"), consumer.Metadata("x-b2b-order")} {
		_, err := by.Key(msg)
		reasons = append(reasons, "key: "+err.Error())
	}
	_, err := dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "line2", Decimal: true}}}.FromJSON(msg.Payload)
	for _, reason := range append(reasons, err.Error(), `it has no step "charge"`, `step 2 of the instance is "charge", of the definition "pay"`) {
		require.NotContains(t, reason, "secret")
		require.Equal(t, reason, triage.Pattern(reason))
	}
}

// The texts are those of MongoDB 8.0.
func TestPattern_KeepsTheIndexOfMongoDBAndNoValue(t *testing.T) {
	t.Parallel()
	const duplicate = "bill: write exception: write errors: [E11000 duplicate key error collection: shop.users2 index: email_1 dup key: "
	for text, want := range map[string]string{
		duplicate + `{ name: "Secret O"Brien" }]`:                                  duplicate + "#",
		`(ConversionFailure) Failed to parse number 'Secret O' Brien' in $convert`: "(ConversionFailure) Failed to parse number #",
		`(BadValue) can't use {name: "Secret O"Brien"}`:                            "(BadValue) can't use #",
	} {
		require.Equal(t, want, triage.Pattern(text))
	}
}

func TestPattern_KeepsStatusesAndOwnNames(t *testing.T) {
	t.Parallel()
	for _, reason := range []string{
		"bank: status 402", "unexpected status code: 401.", "StatusCode: 503, retry", "HTTP/1.1 500", "charge: 429 Too Many Requests",
		`type "A" or type "B" has no handler: add one`, "status=404", `type "com.shop.Placed.v2" has no handler here: add one`, "publish shop.PaidV2: ordering key",
	} {
		require.Equal(t, reason, triage.Pattern(reason))
	}
	for reason, want := range map[string]string{
		"order 402 has status 4021, status 402-17, status 999": "order # has status #, status #, status #",
		`{"status":402,"name":"alice"}`:                        `{"status":402,#:#}`,
		`body "status 402"`:                                    "body #",
		"status 402@example.org":                               "status #",
		`consumer b2b: claim 0a1: member "alice" not found`:    "consumer b2b: claim #: member # not found",
		`type "alice" is unknown`:                              "type # is unknown",
	} {
		require.Equal(t, want, triage.Pattern(reason))
	}
}

func TestPatternOf_KeepsNamesOnlyWhereNoHandlerHasRun(t *testing.T) {
	t.Parallel()
	of := func(class dedup.Class, reason string) string {
		return triage.PatternOf(store.StoredLetter{DeadLetter: store.DeadLetter{Class: class, Reason: reason}})
	}
	const names = `type "V2": member "x" for JSON field "a.b", metadata "name", consumer "b2b", topic "orders"`
	for _, begin := range []string{"key: ", "fingerprint: ", "version: "} {
		require.Equal(t, begin+names+", value #", of(dedup.ClassInvalidKey, begin+names+`, value "alice"`))
		require.Equal(t, begin+"member # not found", of(dedup.ClassPermanent, begin+`member "alice" not found`))
	}
	require.Equal(t, "member # not found", of(dedup.ClassInvalidKey, `member "alice" not found`))
	require.Equal(t, "key: member #", of(dedup.ClassInvalidKey, `key: member "alice@example.org"`))
}
