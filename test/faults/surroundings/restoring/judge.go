package restoring

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"
)

// Result is the end of a history.
type Result struct {
	// Doubled are the effects that took place twice, Undone those that were taken back without cause, and Vanished those that are missing.
	Doubled, Undone, Vanished []string
	// Stalled says what still waits, or is empty.
	Stalled string
	// Payments counts the provider's books, and Commands the operator's.
	Payments, Commands int
	// Log has the services' logs and the commands.
	Log string
}

// Faults is empty if all is well.
func (r Result) Faults() string {
	if len(r.Doubled)+len(r.Undone)+len(r.Vanished) == 0 && r.Stalled == "" {
		return ""
	}
	return fmt.Sprintf("doubled %q, undone %q, vanished %q, stalled %q", r.Doubled, r.Undone, r.Vanished, r.Stalled)
}

// wants returns the effects of an order.
func (o Order) wants() []string {
	switch o.Way {
	case ByGuard:
		return []string{"charged"}
	case ByPurchase:
		return []string{"charged", "confirmed"}
	}
	return []string{"charged", "booked"}
}

func (h *history) judge(ctx context.Context) (found Result, err error) {
	rows, _ := h.pool.Query(ctx, `SELECT order_id || ' ' || what FROM effect`)
	effects, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		return found, err
	}
	for _, one := range h.provider.Books() {
		found.Payments++
		effects = append(effects, one.Intent+" charged")
	}
	counts, wanted := make(map[string]int), make(map[string]bool)
	for _, one := range effects {
		counts[one]++
	}
	for _, one := range h.orders {
		for _, what := range one.wants() {
			wanted[one.ID+" "+what] = true
		}
	}
	for _, effect := range slices.Sorted(maps.Keys(counts)) {
		if counts[effect] > 1 {
			found.Doubled = append(found.Doubled, effect)
		} else if !wanted[effect] {
			found.Undone = append(found.Undone, effect)
		}
	}
	for _, effect := range slices.Sorted(maps.Keys(wanted)) {
		if counts[effect] == 0 {
			found.Vanished = append(found.Vanished, effect)
		}
	}
	left, err := h.waiting(ctx)
	if left != (waiting{}) {
		found.Stalled = fmt.Sprintf("%+v", left)
		var reasons string
		err = h.pool.QueryRow(ctx, `SELECT concat_ws(E'\n',
			(SELECT string_agg(concat_ws(' ', 'saga', id, status, step, last_error), E'\n') FROM oncebox.saga WHERE ended_at IS NULL),
			(SELECT string_agg(concat_ws(' ', 'record', status, released, idempotency_key, last_error), E'\n') FROM oncebox.idempotency_store WHERE status <> 'COMPLETED'),
			(SELECT count(*) || ' deferred' FROM oncebox.inbox_deferred),
			(SELECT string_agg(concat_ws(' ', 'letter', class, reason), E'\n') FROM oncebox.dead_letter))`).Scan(&reasons)
		_, _ = fmt.Fprintln(h, reasons)
	}
	return found, err
}
