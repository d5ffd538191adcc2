package world

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// decideRecord decides about an unknown outcome, by the runbook's table. The operator searches the bank for the order that the
// record, its letter or its saga names, or else for the keys of its calls.
func (o operator) decideRecord(listed store.RecordState) {
	record, err := o.store.Repairs.FindRecord(context.Background(), listed.ClaimID)
	check(err)
	choices := repair.ForRecord(record)
	isOwn := func(one movement) bool {
		return slices.ContainsFunc(record.Calls, func(call store.MadeCall) bool { return call.Key == one.key })
	}
	if wanted := o.movementOfCall(record); wanted != "" {
		isOwn = func(one movement) bool { return one.String() == wanted }
	}
	letters := o.letters(repair.ListLetters{Selection: triage.Selection{Consumer: record.Consumer.Name}})
	if i := slices.IndexFunc(letters, func(l letter) bool { return l.Letter.ClaimID == record.ClaimID }); i >= 0 {
		l := letters[i]
		mayRepeat := func(premise repair.Premise) bool {
			return premise == repair.IfCauseFixed || premise == repair.IfOutcomeUnknown && o.how.Has("unsure")
		}
		if !o.canRun(l) || o.choose(choices, mayRepeat) {
			return
		}
		isOwn = func(one movement) bool { return one.kind == movementOf(l.effect) && one.id == l.intent.Name }
	}
	statement := o.bank.statement()
	found := slices.IndexFunc(statement, isOwn)
	o.choose(choices, func(premise repair.Premise) bool {
		if premise == repair.IfBookedByHand && found >= 0 {
			o.bookMovement(statement[found])
			return true
		}
		return premise == repair.IfNoEffect && found < 0
	})
}

// movementOfCall returns the line of the movement for which a request or a leased step has its record, or "".
func (o operator) movementOfCall(record store.RecordState) string {
	ctx := context.Background()
	unknown, err := o.store.Resolver.Unresolved(ctx, record.Consumer.Name, 0, 0, most)
	check(err)
	i := slices.IndexFunc(unknown, func(one store.Unresolved) bool { return one.ClaimID == record.ClaimID })
	switch {
	case i >= 0 && record.Consumer.Name == cashier:
		return lineOf("charge", unknown[i].Key.ID)
	case i < 0 || record.Consumer.Name != performer:
		return ""
	}
	instance, err := o.store.Sagas.FindSaga(ctx, record.Saga)
	check(err)
	if strings.Contains(unknown[i].Key.ID, "undo") {
		return lineOf("refund", instance.Key.ID)
	}
	return lineOf("charge", instance.Key.ID)
}

// reconcileDaily applies the bank's statement. With "unread", a cron job does that, and nobody reads its output.
func (w *world) reconcileDaily(s step) {
	if db := w.homes["payments"]; !db.away && db.restoredFrom.IsZero() {
		w.operatorAt(db, s.Words).reconcile(repair.Reconcile{})
	}
}

// reconcile applies the whole statement, and books the payments that this completes.
func (o operator) reconcile(action repair.Reconcile) compare.Result {
	statement := o.bank.statement()
	export, err := compare.NewExport(context.Background(), func(add func(payments.Row) error) (_ payments.Summary, err error) {
		for i, one := range statement {
			row := payments.Row{Key: one.key, Object: objectOf(i), Kind: payments.Payment, State: payments.Done}
			if one.kind == "refund" {
				row.Kind = payments.Refund
			}
			row.Refer(one.reference)
			err = errors.Join(err, add(row))
		}
		return payments.Summary{Rows: len(statement)}, err
	})
	check(err)
	action.Order, action.Provider, action.Export = byAnn, provider.StripeV1().Name, export
	result, err := action.Do(context.Background(), o.store)
	o.tell("$ %s: %v, held %v, %v", repair.Line(action), result.Counts, result.Held, err)
	for _, found := range result.Found {
		if found.What != compare.Unrecorded || !found.Resolved || o.how.Has("unread") {
			continue
		}
		for i, one := range statement {
			if slices.Contains(found.Objects, objectOf(i)) {
				o.bookMovement(one)
			}
		}
	}
	return result
}

func objectOf(movement int) string { return fmt.Sprint("mv_", movement+1) }

func (w *world) bookMovement(one movement) {
	of, effect := w.ledger.intent(one.id), one.kind
	if of.Verb == "send" {
		effect = "paying"
	}
	w.bookByHand(effect, of)
}

// reconcileRestore is step 5 of a restore. The operator explains the movements that no handler has made.
func (o operator) reconcileRestore(backup time.Time) {
	action := repair.Reconcile{Since: time.Since(backup) + time.Hour, Until: time.Now(), Explained: o.db.explained}
	for _, r := range o.readers(o.program) {
		if r.service == "payments" {
			action.Release = append(action.Release, r.name)
		}
	}
	for word, consumer := range map[string]string{"direct": performer, "buy": cashier} {
		if o.shopPays(word) {
			action.Release = append(action.Release, consumer)
		}
	}
	for i, one := range o.bank.statement() {
		if one.key == "" {
			action.Explained[objectOf(i)] = true
		}
	}
	action.Explain = func(objects []string) error {
		for _, one := range objects {
			o.db.explained[one] = true
		}
		return nil
	}
	o.reconcile(action)
}
