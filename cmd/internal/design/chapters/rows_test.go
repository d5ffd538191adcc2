package chapters_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/design/designtest"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

// Each row of the requirements has its sentence, in the section where readers look for it.
func TestWrite_SaysAllThatADesignMustSay(t *testing.T) {
	t.Parallel()
	written := chapters.Write(design.New(design.Merge(designtest.Shop())), time.Unix(0, 0))
	for _, row := range []struct{ id, section, says string }{
		{"S1-1", "actions", "takes an order and writes its invoice"},
		{"S1-2", "actions", "Money: the customer is charged twice"},
		{"S1-3", "actions", "a double click; a client that got no answer"},
		{"S1-4", "fingerprints", "payments | cents: another amount is another payment"},
		{"S1-5", "actions", "runs again under the same key, for 23 hours; after that an operator decides"},
		{"S2-a", "keys", "the order's id | order-61"},
		{"S2-b", "keys", "each user | customers choose these keys"},
		{"S2-c", "keys", "A key has up to 255 bytes"},
		{"S2-d", "keys", "the client, once for each intent"},
		{"S2-e", "keys", "122 random bits"},
		{"S3-1", "fingerprints", "pieces: more or fewer of it"},
		{"S3-2", "fingerprints", "The stored fingerprint is a SHA-256 (fp1)"},
		{"S3-3", "fingerprints", "This key was used for another request."},
		{"S3-4", "fingerprints", "payment: the saga writes it down itself"},
		{"S4-1", "requests", "INSERT … ON CONFLICT DO NOTHING"},
		{"S4-2", "concurrency", "30 s | A process that does not renew its lease in this time is presumed dead or disconnected"},
		{"S4-3", "requests", "gets status 409 at once"},
		{"S4-4", "concurrency", "CREATE UNIQUE INDEX CONCURRENTLY invoice_order_id_once"},
		{"S4-5", "concurrency", "by PostgreSQL’s clock"},
		{"S4-6", "requests", "AND status = 'PROCESSING'\n  AND locked_until <= oncebox.clock()"},
		{"S5-1", "partial-failure", "After 30 s the call is retried with the same key."},
		{"S5-2", "runbook", "oncebox reconcile --provider stripe-v1"},
		{"S5-3", "partial-failure", "A slow process keeps its lease by renewing it."},
		{"S5-4", "partial-failure", "removes expired rows"},
		{"S6-1", "providers", "Stripe v1 | 24 hours"},
		{"S6-2", "providers", "the field reference does not prevent a duplicate payment"},
		{"S6-3", "providers", "PayPal Orders v2 | 6 hours"},
		{"S6-4", "providers", "The provider key is derived from the intent’s key"},
		{"S6-5", "providers", "An answer that reports an earlier call is a success"},
		{"S6-6", "concurrency", "We keep keys at least as long as Adyen does"},
		{"S6-7", "providers", "Every attempt, on any machine, uses the stored key"},
		{"S7-1", "sagas", "Its progress is stored in a row"},
		{"S7-2", "sagas", "compensated in reverse order"},
		{"S7-3", "sagas", "another process resumes where the last one stopped"},
		{"SEC-1", "security", "Lookup returns 404 for it, as for any unused key"},
		{"SEC-2", "security", "Fingerprints are compared in constant time."},
		{"SEC-3", "security", "is refused for another 30 days (410)"},
		{"SEC-4", "security", "refuses guessable keys"},
		{"SEC-5", "security", "More than 100 new keys in a minute get 429"},
		{"SEC-6", "security", "shows nothing of that request"},
		{"SEC-7", "security", "set Answers.Encryption"},
		{"SEC-8", "security", "oncebox logs no key, message or answer"},
		{"AP-1", "mistakes", "A button that is disabled after the click"},
		{"AP-2", "mistakes", "Checking first, then inserting"},
		{"AP-3", "mistakes", "A timestamp in the key"},
		{"AP-4", "mistakes", "Keys that are kept forever"},
		{"AP-5", "mistakes", "Trusting the provider alone"},
		{"AP-6", "mistakes", "The whole message as the key"},
		{"AP-7, AP-8", "mistakes", "A lock that never expires, or uses the process’s clock"},
		{"AP-9", "mistakes", "Storing full answers in clear text"},
		{"AP-10", "mistakes", "daily tables, each emptied at once"},
		{"M-1", "metrics", "idempotency_duplicates_blocked_total | counter | more than 1 a second"},
		{"M-2", "metrics", "idempotency_lock_timeouts_total | counter | any, for 15 minutes"},
		{"M-3", "metrics", "idempotency_fingerprint_mismatches_total | counter | more than 0.1 a second"},
		{"M-4", "metrics", "idempotency_store_size | gauge | no clean-up for 1 hour"},
		{"M-5", "metrics", "idempotency_processing_duration_seconds | histogram | p99 above 15 s"},
		{"M-6", "metrics", "idempotency_keys_created_total | counter"},
		{"M-7", "metrics", "idempotency_orphan_reclaims_total | counter | any, for 30 minutes"},
		{"T-1", "tests", "New | POST /orders with a new key | the handler’s answer | one row in invoice"},
		{"T-2", "tests", "the same answer, marked Idempotent-Replayed"},
		{"T-3", "tests", "422, revealing nothing of the first request"},
		{"T-4, TC-7", "tests", "50 concurrent copies, sent to several processes"},
		{"T-5", "tests", "404, then an answer of their own"},
		{"T-6", "tests", "a duplicate, 8 days later | 410"},
		{"T-7", "tests", "409 until 30 s have passed; then it runs"},
		{"T-8", "tests", "it resumes at charge, and ends COMPLETED | reserve is done once"},
		{"TC-2, FD-2", "files", "PRIMARY KEY (claim_id)"},
		{"TC-2, FD-2", "files", "CHECK (status IN ('PROCESSING', 'COMPLETED', 'FAILED'))"},
		{"TC-6", "mistakes", "A key made by stripe-go"},
		{"FD-3", "files", "func (g Given) Payments() consumer.LeasedConfig"},
		{"FD-4", "files", "PaymentsFields = dedup.Schema{"},
		{"FD-5", "files", "kind: CronJob"},
		{"FD-6", "files", "func TestOrders_TakesEffectOnce(t *testing.T)"},
		{"FD-7", "files", "- alert: ShopOutcomeUnknown"},
		{"FD-8", "build-order", "They are new. Nothing else is touched."},
		{"FD-9a", "runbook", `oncebox records complete "$CLAIM" --expect-version`},
		{"FD-9b", "runbook", "oncebox_leases_lost_total grows"},
		{"FD-9c", "runbook", "There are no partitions to create or drop"},
		{"FD-9d", "runbook", "missing is completed here but not in the export"},
		{"FD-9e", "runbook", "oncebox keys flooding"},
	} {
		var text string
		for _, one := range inSection(section(t, written, row.section)) {
			text += one.String() + "\n"
		}
		require.Contains(t, text, row.says, row.id)
	}
}

// OF-19
func TestWrite_DrawsNothingWithLetters(t *testing.T) {
	t.Parallel()
	boxes := regexp.MustCompile(`[\x{2500}-\x{257f}]|\+--|--\+|-->`)
	for _, language := range []string{"Go", "Java"} {
		for _, section := range shop(func(f *design.Facts) { f.Language = known(language) }).Sections {
			for _, block := range section.Blocks {
				if code, is := block.(document.Code); is {
					require.NotRegexp(t, boxes, code.Text)
				}
			}
		}
	}
}

// OF-31
func TestWrite_TheIndexOfAFolderSaysWhereEverythingIs(t *testing.T) {
	t.Parallel()
	made, err := document.Write(chapters.Write(design.New(design.Merge(designtest.Shop())), time.Unix(0, 0)), document.Markdown, document.Folder)
	require.NoError(t, err)
	index := string(made[0].Content)
	for _, one := range []string{
		`# <a id="actions"`, `(02-request-handling.md#requests)`, `(04-payments-and-sagas.md#sagas)`,
		`(06-tests-and-build-order.md#build-order)`, `(06-tests-and-build-order.md#runbook)`,
		`#files) | Generated files: the protection of each action, fingerprints, tests, tables, alerts and clean-up`,
	} {
		require.Contains(t, index, one)
	}
}
