package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// tally counts orders.
type tally struct{ completed, rolledBack, unbalanced, doubled, stalled int }

// effects counts those of an order, by handler. "charged" and "refunded" are the provider's.
type effects map[string]int

// judge compares each order's effects with the end of its instance.
func (w *world) judge(ctx context.Context, out io.Writer) (found tally, err error) {
	all := make(map[string]effects)
	charges, payments, refunded := w.bank.Charges(), make(map[string]string), make(map[string]string)
	for _, one := range w.bank.Books() {
		payments[one.Intent], refunded[one.Intent] = one.ID, one.Reference
	}
	for _, o := range w.orders {
		all[o.ID] = effects{"charged": charges[o.ID], "refunded": charges[o.refundID()]}
	}
	for _, at := range w.places {
		var id, what string
		rows, _ := at.pool.Query(ctx, `SELECT order_id, what FROM effect`) // the rows have its error
		if _, err := pgx.ForEachRow(rows, []any{&id, &what}, func() error { all[id][what]++; return nil }); err != nil {
			return found, err
		}
	}
	for _, o := range w.orders {
		instance, err := w.sagas[o.Patient].Find(ctx, o.key())
		if err != nil {
			return found, err
		}
		has, before := all[o.ID], found
		switch {
		case slices.Max(slices.Collect(maps.Values(has))) > 1:
			found.doubled++
		case !instance.Status.Ended():
			found.stalled++
		case instance.Status == store.SagaCompleted && has.areSold() && instance.Data.Payment == payments[o.ID]:
			found.completed++
		case instance.Status == store.SagaRolledBack && has.areUndone() && refunded[o.refundID()] == payments[o.ID]:
			found.rolledBack++
		default:
			found.unbalanced++
		}
		if found.completed+found.rolledBack == before.completed+before.rolledBack {
			fmt.Fprintf(out, "%s is %s at %q (%s), with %v\n\t%+v\n", o.ID, instance.Status, instance.Step, instance.Reason, has, o)
			if err := w.trace(ctx, out, instance.ID); err != nil {
				return found, err
			}
		}
	}
	return found, nil
}

// readTraces returns the rows that name an instance, without their payloads.
const readTraces = `
SELECT what || ' ' || (found - 'payload')::text
FROM (
  SELECT 'log', to_jsonb(r) FROM oncebox.saga_log AS r
  UNION ALL SELECT 'timer', to_jsonb(r) FROM oncebox.saga_timer AS r
  UNION ALL SELECT 'letter', to_jsonb(r) FROM oncebox.dead_letter AS r
  UNION ALL SELECT 'deferred', to_jsonb(r) FROM oncebox.inbox_deferred AS r
  UNION ALL SELECT 'record', to_jsonb(r) FROM oncebox.idempotency_store AS r
  UNION ALL SELECT 'outbox', to_jsonb(r) FROM oncebox.outbox AS r
) AS rows (what, found)
WHERE strpos(found::text, $1) > 0`

// trace prints what each database has of an instance, since no seed repeats a run's timing.
func (w *world) trace(ctx context.Context, out io.Writer, instance dedup.ClaimID) error {
	for _, name := range serviceNames {
		var line string
		rows, _ := w.places[name].pool.Query(ctx, readTraces, instance.String()) // the rows have its error
		if _, err := pgx.ForEachRow(rows, []any{&line}, func() error { fmt.Fprintf(out, "\t%s: %s\n", name, line); return nil }); err != nil {
			return err
		}
	}
	return nil
}

func (e effects) areSold() bool {
	return maps.Equal(e, effects{"reserve": 1, "charged": 1, "refunded": 0, "book": 1, "confirm": 1, "ship": 1})
}

func (e effects) areUndone() bool {
	return e["reserve"] == e["release"] && e["reject"] == 1 && e["confirm"]+e["ship"] == 0 &&
		e["refunded"] == e["charged"] && e["book"] == e["charged"] && e["unbook"] == e["charged"]
}
