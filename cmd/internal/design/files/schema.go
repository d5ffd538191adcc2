package files

import (
	"fmt"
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
	"consumer_contract_once":                   "a consumer has one contract",
	"consumer_name_fits":                       "a name is not empty, and fits into a key",
	"inbox_claim_once":                         "an intent takes effect once",
	"inbox_attempt_claim":                      "the failures of an intent are counted in one place",
	"inbox_deferred_once":                      "a message is deferred once, however often it is delivered",
	"inbox_retrier_once":                       "the retries of a consumer's topic are noted in one place",
	"inbox_run_once":                           "the deaths of processes that ran a message are counted in one place",
	"inbox_stale_once":                         "the stale messages of an entity are counted in one place",
	"inbox_version_once":                       "an entity has one latest version at each consumer",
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

// unique has the indexes that are meant to be there and are not, so that they can be made while the system
// runs. It reports false when none is missing.
func unique(plan design.Plan) (File, bool) {
	mysql := dialect(plan) == "mysql"
	quote := func(name string) string { return Identifier(plan, name) }
	indexes := make(names)
	var all strings.Builder
	for _, one := range plan.Once {
		if one.Is.Held || one.Is.Table == "" || len(one.Is.Columns) == 0 {
			continue
		}
		var table, columns, there []string
		for _, part := range tableParts(one.Is.Table) {
			table = append(table, quote(part))
		}
		for _, column := range one.Is.Columns {
			column = quote(bare(column))
			columns, there = append(columns, column), append(there, column+" IS NOT NULL")
		}
		on, listed := strings.Join(table, "."), strings.Join(columns, ", ")
		index := quote(indexes.own(indexName(one.Is)))
		create := "CREATE UNIQUE INDEX CONCURRENTLY " + index + " ON " + on + " (" + listed + ");"
		if mysql {
			create = "CREATE UNIQUE INDEX " + index + " ON " + on + " (" + listed + ") ALGORITHM = INPLACE LOCK = NONE;"
		}
		fmt.Fprintf(&all, "\n%sSELECT %s, count(*) FROM %s WHERE %s GROUP BY %s HAVING count(*) > 1;\n%s\n",
			comment("--", sentence(one.Why)), listed, on, strings.Join(there, " AND "), listed, create)
	}
	intro := "These indexes prevent duplicate rows from any writer. The tables stay writable during the build. Run each statement separately, outside a transaction. " +
		"Each SELECT must return nothing: duplicate rows make the index build fail."
	if !mysql {
		intro += " A failed build leaves an invalid index: remove it with DROP INDEX CONCURRENTLY, and start again."
	}
	return File{
		Name: "unique.sql", Language: "sql", Summary: "The missing unique indexes, which can be built while the system runs.", Content: comment("--", intro) + all.String(),
	}, all.Len() > 0
}

var withSchema = regexp.MustCompile("^([A-Za-z_][A-Za-z0-9_$]*|\"[^\"]+\")\\.([A-Za-z_][A-Za-z0-9_$]*|\"[^\"]+\")$")

// tableParts are the names of a table and of its schema, if that is there.
func tableParts(name string) []string {
	if parts := withSchema.FindStringSubmatch(name); parts != nil {
		return []string{bare(parts[1]), bare(parts[2])}
	}
	return []string{bare(name)}
}

// bare is a name without the quotes around it.
func bare(name string) string {
	if last := len(name) - 1; last > 1 && name[0] == name[last] && strings.ContainsRune("\"`", rune(name[0])) {
		return name[1:last]
	}
	return name
}

// indexName is short enough for each database, also with a number behind it.
func indexName(one design.Unique) string {
	const room = 50 // bytes of 63
	words := strings.FieldsFunc(strings.ToLower(strings.Join(append([]string{one.Table}, one.Columns...), "_")), func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
	name := strings.Join(words, "_")
	return name[:min(len(name), room)] + "_once"
}

// keywords can't be names without quotes: those that pg_get_keywords() calls reserved, in whatever way.
const keywords = " all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate" +
	" collation column concurrently constraint create cross current_catalog current_date current_role" +
	" current_schema current_time current_timestamp current_user default deferrable desc distinct do else end" +
	" except false fetch for foreign freeze from full grant group having ilike in initially inner intersect into is" +
	" isnull join lateral leading left like limit localtime localtimestamp natural not notnull null offset on only" +
	" or order outer overlaps placing primary references returning right select session_user similar some symmetric" +
	" system_user" +
	" table tablesample then to trailing true union unique user using variadic verbose when where window with "

var simple = regexp.MustCompile("^[a-z_][a-z0-9_]*$")

// Identifier quotes name for the system's database, where needed.
func Identifier(plan design.Plan, name string) string {
	name = strings.ReplaceAll(strings.ToValidUTF8(name, ""), "\x00", "")
	if dialect(plan) == "mysql" {
		return "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	if simple.MatchString(name) && !strings.Contains(keywords, " "+name+" ") {
		return name
	}
	return `"` + strings.ReplaceAll(name, `"`, `""`) + `"`
}

// sweep is the clean-up as a CronJob of Kubernetes.
func sweep(plan design.Plan) File {
	intro := "Clean-up every hour, for systems in which no process runs a consumer.Sweeper."
	if plan.Sweeps.Is == "sweeper" {
		intro += " This system runs one, so you need this job only if you remove it."
	}
	job := text("templates/sweep.yaml")
	if plan.On(design.MongoDB) {
		intro += " Its image must have the command for MongoDB."
		job = strings.ReplaceAll(job, "ONCEBOX_POSTGRES_DSN", "ONCEBOX_MONGODB_URL")
	}
	return File{
		Name: "sweep.yaml", Language: "yaml", Summary: "A clean-up job, for use if no process runs a sweeper.",
		Content: comment("#", intro) + strings.ReplaceAll(job, "SYSTEM", hostName(plan.System.Or("shop"))),
	}
}

// referenceSweep is the clean-up for systems without oncebox.
func referenceSweep(plan design.Plan) File {
	return File{Name: "sweep.sql", Language: "sql", Summary: "Deletes expired rows.", Content: text("reference/sweep-" + dialect(plan) + ".sql")}
}

// hostName makes a part of a name that Kubernetes accepts: small letters, digits and dashes.
func hostName(text string) string {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	name := strings.Join(words, "-")
	const room = 50 // of 63
	if name = strings.Trim(name[:min(len(name), room)], "-"); name == "" {
		return "shop"
	}
	return name
}
