package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// books are what a program has left.
type books struct {
	rows, events, sagas []string
	failed              []delivery
	// These are of the trial only.
	reasons       map[delivery]string
	acked, shared bool
}

func (b books) untouched() bool {
	return !b.acked && len(b.rows)+len(b.events)+len(b.sagas)+len(b.failed) == 0
}

// sortByNumber leaves only the order among the messages of one number. The second word of a row or an event is its
// message, such as o7k.
func (b books) sortByNumber() {
	numberOf := func(line string) string {
		words := strings.Fields(line)
		return words[0] + " " + strings.TrimRight(words[1], otherKind+reuses+capital+foreign)
	}
	for _, list := range [][]string{b.rows, b.events} {
		slices.SortStableFunc(list, func(a, b string) int { return strings.Compare(numberOf(a), numberOf(b)) })
	}
}

const (
	readRows = `
SELECT text FROM (
  SELECT book, 1, n, concat_ws(' ', book, message, step, note, 'tenant=' || nullif(tenant, ''), CASE WHEN role IS NOT NULL THEN 'in its role' END) FROM line
  UNION ALL SELECT book, 2, ascii(tenant), concat_ws(' ', book, 'seat', tenant) FROM seat
  UNION ALL SELECT book, 3, number, concat_ws(' ', book, 'link', number, refers) FROM link
) AS rows (book, part, n, text)
ORDER BY book, part, n`
	readEvents = `SELECT concat_ws(' ', key, cause, encode(payload, 'escape')) FROM event ORDER BY key, n`
	// readOutbox is like readEvents, but tells of an ID that is not unique, and of another message's correlation ID.
	readOutbox = `
SELECT concat_ws(' ', ordering_key, headers->>'cause', encode(payload, 'escape'),
  CASE WHEN count(*) OVER (PARTITION BY message_id) > 1 THEN 'with the ID of another' END,
  'correlated with ' || nullif(nullif(headers->>'correlation_id', ''), headers->>'cause'))
FROM oncebox.outbox
WHERE topic = '` + eventTopic + `'
ORDER BY ordering_key, id`
	readProgress = `
SELECT EXISTS (SELECT FROM watermill_offsets_orders WHERE offset_acked > 0),
  EXISTS (SELECT FROM line GROUP BY transaction HAVING count(DISTINCT message) > 1)`
	readLetters = `
SELECT name, message_id, class || ': ' || left(reason, 500)
FROM oncebox.dead_letter
JOIN oncebox.consumer ON consumer.id = dead_letter.consumer
WHERE NOT ($1 AND class = 'expired')`
)

func (b *bed) list(ctx context.Context, query string) ([]string, error) {
	rows, _ := b.pool.Query(ctx, query) // its error comes with the rows
	return pgx.CollectRows(rows, pgx.RowTo[string])
}

// letters returns the dead letters with their reasons. After a sweep, it leaves out those of replayed messages.
func (b *bed) letters(ctx context.Context, swept bool) (failed []delivery, reasons map[delivery]string, err error) {
	var one delivery
	var reason string
	reasons = map[delivery]string{}
	rows, _ := b.pool.Query(ctx, readLetters, swept)
	_, err = pgx.ForEachRow(rows, []any{&one.consumer, &one.id, &reason}, func() error {
		failed, reasons[one] = append(failed, one), reason
		return nil
	})
	return failed, reasons, err
}

func (b *bed) booksOfTrial(ctx context.Context, swept bool) (got books, err error) {
	var errs [5]error
	got.rows, errs[0] = b.list(ctx, readRows)
	got.events, errs[1] = b.list(ctx, readOutbox)
	got.failed, got.reasons, errs[2] = b.letters(ctx, swept)
	errs[3] = b.pool.QueryRow(ctx, readProgress).Scan(&got.acked, &got.shared)
	got.sagas, errs[4] = b.list(ctx, `SELECT saga_key FROM oncebox.saga JOIN oncebox.saga_timer ON saga_id = id ORDER BY 1`)
	return got, errors.Join(errs[:]...)
}

func (b *bed) booksOfReference(ctx context.Context, p plan, failedFirst, failedLast, turnedAway []delivery) (want books, err error) {
	if err := b.exec(ctx, emptyTables); err != nil {
		return want, err
	}
	r := &reference{plan: p, conn: b.plain, role: b.server.role, memories: p.newMemories(), turnedAway: turnedAway}
	var errs [5]error
	want.failed, errs[0] = r.run(ctx, failedFirst, failedLast)
	_, errs[1] = b.plain.Exec(ctx, `RESET ALL; DISCARD TEMP`)
	want.rows, errs[2] = b.list(ctx, readRows)
	want.events, errs[3] = b.list(ctx, readEvents)
	want.sagas, errs[4] = b.list(ctx, `SELECT key FROM started ORDER BY 1`)
	return want, errors.Join(errs[:]...)
}

// compare returns a line for each difference.
func compare(want, got books) (why []string) {
	for _, one := range got.failed {
		if !slices.Contains(want.failed, one) {
			why = append(why, fmt.Sprintf("%v is a dead letter, but does not fail on plain pgx (%s)", one, got.reasons[one]))
		}
	}
	for i, one := range want.failed {
		if !slices.Contains(got.failed, one) && slices.Index(want.failed, one) == i {
			why = append(why, fmt.Sprintf("%v fails on plain pgx, but is no dead letter", one))
		}
	}
	return slices.Concat(why, compareLists("rows", want.rows, got.rows), compareLists("events", want.events, got.events),
		compareLists("sagas", want.sagas, got.sagas))
}

// compareLists shows two lists from their first difference on.
func compareLists(what string, want, got []string) []string {
	if slices.Equal(want, got) {
		return nil
	}
	equal := 0
	for equal < min(len(want), len(got)) && want[equal] == got[equal] {
		equal++
	}
	show := func(list []string) string {
		return fmt.Sprintf("%d, from number %d on [%s]", len(list), equal+1, strings.Join(list[equal:min(len(list), equal+4)], "; "))
	}
	return []string{what + " on plain pgx: " + show(want), what + " on oncebox:   " + show(got)}
}
