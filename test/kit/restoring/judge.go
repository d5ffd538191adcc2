package restoring

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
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
	switch {
	case o.Way == ByGuard:
		return []string{"charged"}
	case o.Way == ByPurchase:
		return []string{"charged", "confirmed"}
	case o.Way != BySaga:
		return []string{"charged", "booked"}
	case o.Refused:
		return []string{"reserved", "released", "charged", "refunded"}
	}
	return []string{"reserved", "charged", "shipped", "confirmed"}
}

func (h *history) judge(ctx context.Context) (found Result, err error) {
	counts, dues := make(map[string]int), []int64{}
	for _, one := range h.provider.Books() {
		found.Payments++
		if order, is := strings.CutPrefix(one.Intent, refundOf("")); is {
			counts[order+" refunded"]++
			continue
		}
		counts[one.Intent+" charged"]++
		if second, err := strconv.ParseInt(strings.TrimPrefix(one.Intent, "dues"), 10, 64); err == nil {
			dues = append(dues, second)
		}
	}
	for _, pool := range []*pgxpool.Pool{h.pool, h.depot} {
		if pool == nil {
			continue
		}
		rows, _ := pool.Query(ctx, `SELECT order_id || ' ' || what FROM effect`)
		effects, err := pgx.CollectRows(rows, pgx.RowTo[string])
		if err != nil {
			return found, err
		}
		for _, one := range effects {
			counts[one]++
		}
	}
	wanted := make(map[string]bool)
	for _, one := range h.orders {
		for _, what := range one.wants() {
			wanted[one.ID+" "+what] = true
		}
	}
	if len(dues) > 0 { // a job that the backup lacks begins anew, and owes nothing for the time of the disaster
		for second := slices.Min(dues); second <= slices.Max(dues); second++ {
			wanted[duesOf(second)+" charged"] = true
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
