package chapters

import (
	"cmp"
	"strings"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// runbookElsewhere is for systems in which oncebox does not run. Its statements are for the reference table.
func runbookElsewhere(plan design.Plan) []entry {
	say := statements(plan)
	return []entry{
		{
			id: stuck, title: "An intent is stuck", query: true, look: say(heldTooLong),
			sign: document.Textf("Its row stays PROCESSING, and its lease has expired."),
			do:   after("The next attempt takes it over.", plan),
			over: document.Textf("the query finds nothing."),
		},
		{
			id: unknownEnd, title: "An outcome is unknown", query: true, look: say(settledByHand),
			sign: document.Textf("A process died during a call, or the answer was lost."),
			do: document.Textf("Check the remote service first. If the effect happened, set COMPLETED as above, with the version that you read. If it was refused, set FAILED. " +
				"If nothing happened and no call is in flight, delete the row, and the next attempt runs."),
			over: document.Textf("no PROCESSING row has an expired lease."),
		},
		{
			id: divergence, title: "Our records differ from a provider’s", query: true, look: say(doneSince),
			sign: document.Textf("Export the provider’s payments with their idempotency keys, and compare them with what is COMPLETED here."),
			do: document.Textf("If a payment is not recorded here, complete its row, then book it. If one key has several payments, refund all but one. " +
				"If a completed row is not in the export, look for the payment at the provider before charging again."),
			over: document.Textf("both lists match."),
		},
		{
			id: splitBrain, title: "Two processes handled the same intent", query: true, look: say(takenOver),
			sign: document.Textf("The final `UPDATE` matches no row because its version is out of date: a process froze, another took over, and the first resumed. Count these cases."),
			do:   document.Textf("Compare these rows with the provider’s list, and refund duplicate payments. Then find out why processes freeze."),
			over: document.Textf("the count stops increasing."),
		},
		{
			id: flooding, title: "A client creates too many keys", query: true, look: say(keysOfEach),
			sign: document.Textf("The table grows faster than the business."),
			do:   document.Textf("Block that client at the ingress, or contact its owner."),
			over: document.Textf("no client stands out."),
		},
		{
			id: parkedSagas, title: "A saga needs an operator",
			sign: document.Textf("Some of its steps are done, and it can neither continue nor be compensated."),
			do:   document.Textf("Fix the cause, then retry the step. If you perform a step manually, record it as done, or it runs twice."),
			over: document.Textf("every saga is completed or compensated."),
		},
		{
			id: partitions, title: "The table grows", query: true, look: say(forget),
			sign: document.Textf("Clean-up does not run, or not often enough."),
			do:   document.Textf("Run this until it deletes nothing, and then every hour."),
			over: document.Textf("no row has expired more than an hour ago."),
		},
	}
}

// statements makes those below fit the system: its database, and one of its actions.
func statements(plan design.Plan) func(string) string {
	action, key := "charge", exampleKey(plan)
	if found := those(plan, owned); len(found) > 0 {
		action, key = found[0].Name, cmp.Or(found[0].Key.Is.Example, key)
	}
	quoted := func(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
	pairs := []string{":action", quoted(action), ":key", quoted(key)}
	if !onPostgres(plan) {
		pairs = append(pairs, forget, forgetElsewhere, "now()", "utc_timestamp(6)")
	}
	return strings.NewReplacer(pairs...).Replace
}

// Statements for the table of [files.Reference].
const (
	heldTooLong = `SELECT action, user_id, idempotency_key, lock_version, locked_until
FROM idempotency_store
WHERE status = 'PROCESSING' AND locked_until < now()
ORDER BY locked_until;`

	settledByHand = `UPDATE idempotency_store
SET status = 'COMPLETED', completed_at = now(), locked_until = NULL, lock_version = lock_version + 1
WHERE action = :action AND user_id = 'ada' AND idempotency_key = :key
  AND lock_version = 3 AND status = 'PROCESSING' AND locked_until < now();`

	doneSince = `SELECT user_id, idempotency_key, completed_at
FROM idempotency_store
WHERE status = 'COMPLETED' AND action = :action
ORDER BY completed_at DESC;`

	takenOver = `SELECT action, user_id, idempotency_key, lock_version
FROM idempotency_store
WHERE lock_version > 1
ORDER BY lock_version DESC;`

	keysOfEach = `SELECT user_id, count(*) AS made
FROM idempotency_store
GROUP BY user_id
ORDER BY made DESC
LIMIT 20;`

	forget = `DELETE FROM idempotency_store
WHERE (idempotency_key, user_id, action) IN (
    SELECT idempotency_key, user_id, action FROM idempotency_store
    WHERE status <> 'PROCESSING' AND expires_at < now()
    LIMIT 10000 FOR UPDATE SKIP LOCKED
);`

	forgetElsewhere = `DELETE FROM idempotency_store
WHERE status <> 'PROCESSING' AND expires_at < utc_timestamp(6)
LIMIT 10000;`
)
