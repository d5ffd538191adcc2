package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/oncebox/oncebox/internal/repair"
)

// keptRows is a kind of row that the store holds.
type keptRows struct {
	// What names the kind, as in "dead letters".
	What string
	// Since is the time of the oldest; zero if that is not known.
	Since time.Time
	// Limited reports whether a sweeper has applied a time limit to them within the last day.
	Limited bool
}

type keptKind struct{ what, part, until, query string }

// keptKinds are the rows that no retention removes. Each query has one row, with the time of the oldest, if there are
// any, and reads an index or few rows. part is the one that a sweeper may limit.
var keptKinds = []keptKind{
	{"dead letters", "letters", "they are redriven or dropped", `
SELECT (SELECT min(last_at) FROM oncebox.dead_letter WHERE consumer = consumer.id) AS at FROM oncebox.consumer`},
	{"audit trail", "audit", "", `
SELECT min(at) AS at FROM oncebox.claim_audit
UNION ALL SELECT min(at) FROM oncebox.idempotency_audit
UNION ALL SELECT min(at) FROM oncebox.outbox_audit`},
	{"dead outbox messages", "", "they are retried or dropped", `
SELECT parked_at AS at FROM (SELECT * FROM oncebox.outbox_parked ORDER BY id LIMIT 1000) AS first WHERE dead_at IS NOT NULL`},
	{"unknown outcomes", "", "they are resolved", `
SELECT min(completed_at) AS at FROM oncebox.idempotency_store WHERE failure_class = 'indeterminate'`},
	{"versions of entities", "", "", `
SELECT '-infinity'::timestamptz AS at WHERE pg_relation_size(to_regclass('oncebox.inbox_version')) > 0`},
	{"outbox messages", "", "a relay or " + repair.Mention(repair.Sweep{}) + " deletes the published ones", `
SELECT at FROM (SELECT at FROM oncebox.outbox_slot LIMIT 1) AS first WHERE at < oncebox.clock() - interval '2 days'`},
}

func keptChecks() []check {
	return []check{
		{Finding{
			Rule: "kept-for-ever", Severity: Advice,
			Means:  "The store holds rows that no time limit removes",
			Hurts:  "They take space, and any personal data in them stays",
			Remedy: "Set Letters, Audit and Streams of the sweeper, or --letters, --audit and --streams of " + repair.Mention(repair.Sweep{}) + ", and KeepPublished of the relay. If a group holds a stream back, start its consumer, or run " + repair.Mention(repair.RetireConsumer{}) + ". The others need an operator, or are digests",
		}, keptForEver},
	}
}

func keptForEver(f Facts, find finder) {
	waits := make(map[string][]string)
	for _, one := range f.streamWaits {
		if f.pauses.Explain(one) {
			continue
		}
		waits[one.Stream] = append(waits[one.Stream], fmt.Sprintf("group %q, for %s so far", one.Group, span(max(f.Now.Sub(one.Since), 0))))
	}
	for _, stream := range slices.Sorted(maps.Keys(waits)) { // the first finding about a subject stands
		find(ofStream+stream, "the sweeper keeps its old rows for %s", strings.Join(waits[stream], ", and for "))
	}
	for _, one := range f.kept {
		if one.Limited {
			continue
		}
		found := "kept for ever"
		for _, kind := range keptKinds {
			if kind.what == one.What && kind.until != "" {
				found = "kept until " + kind.until
			}
		}
		if strings.HasPrefix(one.What, ofStream) {
			found = "kept until every group has read its rows, and a sweeper with Streams deletes them"
		}
		if !one.Since.IsZero() {
			found += "; the oldest for " + span(max(f.Now.Sub(one.Since), 0)) + " so far"
		}
		find(one.What, "%s", found)
	}
}

// oldestKept wraps a query of keptKinds.
const oldestKept = `
SELECT nullif(min(at), '-infinity'),
       EXISTS (SELECT FROM oncebox.sweep WHERE part = $1 AND done_at > oncebox.clock() - interval '25 hours')
FROM ($query) AS kept
HAVING min(at) IS NOT NULL`

// currentSlot is the only one that a relay leaves full.
const currentSlot = `SELECT 'outbox_slot_' || ((last_value >> 20) & 63) FROM oncebox.outbox_id`

// keptIn leaves out what the role may not read.
func keptIn(ctx context.Context, q *questions, schema string) (all []keptRows) {
	in := func(sql string) string {
		return strings.ReplaceAll(sql, "oncebox.", pgx.Identifier{schema}.Sanitize()+".")
	}
	forgive := func() {
		if refused, is := errors.AsType[*pgconn.PgError](q.err); is && (refused.Code == "42501" || refused.Code == "42P01" || refused.Code == "42703") { // other rules report these
			q.err = nil
		}
	}
	slot := append(ask(ctx, q, pgx.RowTo[string], in(currentSlot)), "outbox_slot_0")[0]
	forgive()
	type oldest struct {
		Since   *time.Time
		Limited bool
	}
	kinds := slices.Clone(keptKinds)
	for i := range kinds {
		kinds[i].query = in(strings.Replace(kinds[i].query, "outbox_slot", slot, 1))
	}
	for _, kind := range append(kinds, keptStreams(ctx, q)...) {
		sql := strings.Replace(in(oldestKept), "$query", kind.query, 1)
		for _, one := range ask(ctx, q, pgx.RowToStructByPos[oldest], sql, kind.part) {
			all = append(all, keptRows{What: kind.what, Limited: one.Limited})
			if one.Since != nil {
				all[len(all)-1].Since = *one.Since
			}
		}
		forgive()
	}
	return all
}
