package files

import (
	"regexp"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/migrations"
)

var constraint = regexp.MustCompile(`(?m)^(    CONSTRAINT ([a-z_]+) .*)$`)

// schema has the tables as migrations make them, and says above each constraint what it holds.
func schema(plan design.Plan) (File, error) {
	var text strings.Builder
	if err := migrations.Print(&text, migrations.Options{}); err != nil {
		return File{}, err
	}
	content := constraint.ReplaceAllStringFunc(text.String(), func(line string) string {
		return "    -- " + holds[constraint.FindStringSubmatch(line)[2]] + "\n" + line
	})
	made := File{
		Name: "schema.sql", Language: "sql", Summary: "The tables that oncebox migrate up creates.",
		Content: comment("--", "The tables that `oncebox migrate up` creates. Prefer that command, which also keeps them up to date.") + "\n" + content,
	}
	telling := []string{`CREATE TABLE "oncebox".inbox (`}
	if slices.ContainsFunc(plan.Actions, outside) {
		telling = append(telling, `CREATE TABLE "oncebox".idempotency_store (`, "CREATE INDEX idempotency_store_expired ", "CREATE INDEX idempotency_store_orphaned ")
	}
	made.Long = true
	for _, begins := range telling {
		_, rest, _ := strings.Cut(content, begins)
		statement, _, _ := strings.Cut(rest, ";\n")
		made.Shown = append(made.Shown, begins+statement+";\n")
	}
	return made, nil
}

// referenceSchema is the table for systems without oncebox.
func referenceSchema(plan design.Plan) File {
	return File{Name: "schema.sql", Language: "sql", Summary: "The table that stores one row per intent.", Content: Reference(plan)}
}

// holds describes what each constraint guarantees. The daily tables have the same constraint as inbox.
var holds = map[string]string{
	"consumer_id":                              "a number stands for one consumer",
	"consumer_once":                            "a consumer has one number",
	"consumer_name_fits":                       "a name is not empty, and fits into a key",
	"inbox_claim_once":                         "an intent takes effect once",
	"inbox_attempt_claim":                      "the failures of an intent are counted in one place",
	"dead_letter_once":                         "a message that was dead-lettered is kept once",
	"claim_audit_id":                           "each entry of the audit trail has its own ID",
	"idempotency_audit_id":                     "each entry of the audit trail has its own ID",
	"outbox_audit_id":                          "each entry of the audit trail has its own ID",
	"idempotency_scope_once":                   "the new keys of a scope are counted in one place",
	"idempotency_store_claim_once":             "an intent has one record, and so one owner at a time",
	"idempotency_store_status_known":           "no other state",
	"idempotency_store_locked_iff_processing":  "a record has a lease expiry if and only if it is PROCESSING",
	"idempotency_store_completed_iff_terminal": "a finished record has a completion time",
	"idempotency_store_class_iff_failed":       "a failed record has a failure class",
	"idempotency_store_key_fits":               "no key is empty, and none was cut off",
	"outbox_bucket_once":                       "a bucket of the outbox has one owner",
	"outbox_cursor_once":                       "each position of a relay is stored once",
	"outbox_delayed_id":                        "a delayed message is stored once",
	"outbox_origin_one":                        "there is one outbox",
	"outbox_origin_only_one":                   "there is one outbox",
	"outbox_parked_id":                         "a parked message is stored once",
	"outbox_relay_once":                        "a relay is registered once",
	"outbox_tick_xid":                          "a transaction marks one place in the outbox",
	"provider_key_once":                        "a call has one provider key, however often it is retried",
	"report_once":                              "a process reports for a consumer in one place",
	"saga_command_known":                       "no other state of a command",
	"saga_definition_once":                     "a definition has one set of rules",
	"saga_ended_iff_at_an_end":                 "a finished saga has an end time",
	"saga_key_fits":                            "no key is empty, and none was cut off",
	"saga_log_once":                            "each change is logged once",
	"saga_once":                                "a key starts one saga",
	"saga_parked_iff_waiting_for_help":         "a parked saga records when it was parked",
	"saga_status_known":                        "no other state",
	"saga_step_unless_ended":                   "a saga that has not ended is at a step",
	"saga_timer_once":                          "a saga has one timer",
	"sweep_once":                               "a part of the tables is cleaned up by one process at a time",
}
