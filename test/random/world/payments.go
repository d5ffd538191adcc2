package world

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/compare"
	"github.com/oncebox/oncebox/internal/repair/payments"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// decideRecord decides about an unknown outcome, by the runbook's table. The operator searches the bank for the order that the
// record, its letter or its saga names, or else for the keys of its calls.
func (o operator) decideRecord(claim dedup.ClaimID) {
	record, err := o.store.Repairs.FindRecord(context.Background(), claim)
	check(err)
	choices := repair.ForRecord(record)
	if len(choices) == 0 {
		return
	}
	wanted := o.movementOfCall(record)
	letters := o.letters(repair.ListLetters{Selection: triage.Selection{Consumer: record.Consumer.Name}})
	if i := slices.IndexFunc(letters, func(l letter) bool { return l.Letter.ClaimID == record.ClaimID }); i >= 0 {
		l := letters[i]
		mayRepeat := func(premise repair.Premise) bool {
			return premise == repair.IfCauseFixed || premise == repair.IfOutcomeUnknown && o.how.Has("unsure")
		}
		if !o.canRun(l) || o.choose(choices, mayRepeat) {
			return
		}
		wanted = movement{kind: movementOf(l.effect), id: l.intent.Name}
	}
	if wanted.kind == "charge" && o.isTakenBack(wanted.id) { // the runbook forbids to release it
		o.choose(choices, func(premise repair.Premise) bool { return premise == repair.IfGivenUp })
		return
	}
	if wanted.kind == "refund" && (o.isTakenBack(wanted.id) || !parked.IsRestored(record.Reason) && o.isLeftHalfPaid(wanted.id, record)) { // its reason asks to undo by hand what there is
		o.undoByHand("charge", o.ledger.intent(wanted.id))
		o.choose(choices, func(premise repair.Premise) bool { return premise == repair.IfBookedByHand })
		return
	}
	if o.isHalfPaid(wanted) {
		first := !o.resumed[wanted.String()]
		o.resumed[wanted.String()] = true
		if first && o.choose(choices, func(premise repair.Premise) bool { return premise == repair.IfOutcomeUnknown }) || !o.finishByHand(wanted) {
			return
		}
	}
	isMade := o.bank.has(wanted.kind, wanted.id)
	o.choose(choices, func(premise repair.Premise) bool {
		if premise == repair.IfBookedByHand && isMade {
			o.bookMovement(wanted)
			return true
		}
		return premise == repair.IfNoEffect && !isMade
	})
}

// movementOfCall returns the charge or refund for which a record stands, or the zero one if only its letter can tell.
func (o operator) movementOfCall(record store.RecordState) movement {
	for _, one := range o.bank.statement() {
		if slices.ContainsFunc(record.Calls, func(call store.MadeCall) bool { return call.Key == one.key }) {
			return one.whole()
		}
	}
	ctx := context.Background()
	unknown, err := o.store.Resolver.Unresolved(ctx, record.Consumer.Name, 0, 0, most)
	check(err)
	i := slices.IndexFunc(unknown, func(one store.Unresolved) bool { return one.ClaimID == record.ClaimID })
	switch {
	case i >= 0 && record.Consumer.Name == o.program.nameOf(cashier):
		return movement{kind: "charge", id: unknown[i].Key.ID}
	case i >= 0 && record.Consumer.Name == collector:
		return movement{kind: "charge", id: unknown[i].Key.Scope}
	case i >= 0 && record.Consumer.Name == "till": // its command is deferred
		for _, command := range o.site.Stored(topicTill) {
			if to, err := address.From(command.Metadata); err == nil && to.Key() == unknown[i].Key {
				return movement{kind: command.Metadata["name"], id: idIn(command.Payload)}
			}
		}
		return movement{}
	case i < 0 || record.Consumer.Name != o.program.nameOf(performer):
		return movement{}
	}
	instance, err := o.store.Sagas.FindSaga(ctx, record.Saga)
	check(err)
	if strings.Contains(unknown[i].Key.ID, "undo") {
		return movement{kind: "refund", id: instance.Key.ID}
	}
	return movement{kind: "charge", id: instance.Key.ID}
}

// isHalfPaid reports whether the bank has the fee of a charge or refund, and not that itself.
func (w *world) isHalfPaid(m movement) bool {
	return w.bank.has(feeOf+m.kind, m.id) && !w.bank.has(m.kind, m.id)
}

// isLeftHalfPaid reports whether the record of a refund is about half a charge. That is not so while the operator has just had the charge
// repeated, unless the record itself asks for work by hand.
func (o operator) isLeftHalfPaid(id string, refund store.RecordState) bool {
	charge := movement{kind: "charge", id: id}
	return o.isHalfPaid(charge) && (!o.resumed[charge.String()] || strings.Contains(refund.Reason, "by hand"))
}

// isTakenBack reports whether the fee of a charge that was never made has been refunded.
func (w *world) isTakenBack(id string) bool {
	return w.bank.has(feeOf+"refund", id) && !w.bank.has("charge", id)
}

// finishByHand makes the second call of a split charge or refund, and reports whether that was possible.
func (w *world) finishByHand(m movement) bool {
	if w.bank.isAway() || !w.ledger.isFixed(m.id) || w.isTakenBack(m.id) {
		return false
	}
	w.bank.moveByHand(m.kind, m.id)
	w.tell("made by hand: %v", m)
	return true
}

// reconcileDaily applies the bank's statement. A cron job does that, and nobody reads its output.
func (w *world) reconcileDaily(step) {
	if db := w.homes["payments"]; !db.away && db.restoredFrom.IsZero() {
		w.operatorAt(db, nil).reconcile(compare.Action{})
	}
}

// reconcile finishes what the whole statement proves, and reports whether that has resolved anything.
func (o operator) reconcile(action compare.Action) bool {
	statement := o.bank.statement()
	export, err := compare.NewExport(context.Background(), func(add func(payments.Row) error) (_ payments.Summary, err error) {
		for i, one := range statement {
			row := payments.Row{Key: one.key, Object: objectOf(i), Kind: payments.Payment, State: payments.Done}
			if row.Amount = payments.NewAmount(payments.Entire, centsOf(one.id)*int64(math.Pow10(payments.Decimals-2)), "EUR", true); strings.HasSuffix(one.kind, "refund") {
				row.Kind = payments.Refund
			}
			row.Refer(one.reference)
			err = errors.Join(err, add(row))
		}
		return payments.Summary{Rows: len(statement)}, err
	})
	check(err)
	action.Order, action.Provider, action.Export, action.Finish = byAnn, o.bank.profile.Name, export, true
	result, err := action.Do(context.Background(), o.store)
	o.tellCommand(action, err)
	o.tell("it finds %v, and holds %v", result.Counts, result.Held)
	return slices.ContainsFunc(result.Found, func(one compare.Finding) bool { return one.Resolved })
}

func objectOf(movement int) string { return fmt.Sprint("mv_", movement+1) }

func (w *world) bookMovement(one movement) {
	switch of := w.ledger.intent(one.id); {
	case of.Verb == "" || strings.HasPrefix(one.kind, feeOf): // dues and fees have no line
	case of.Verb == "send":
		w.bookByHand("paying", of)
	default:
		w.bookByHand(one.kind, of)
	}
}

// reconcileRestore is step 3 of a restore. The operator explains the movements that no handler has made.
func (o operator) reconcileRestore(backup time.Time) bool {
	action := compare.Action{Reconcile: repair.Reconcile{Since: time.Since(backup) + time.Hour, Until: time.Now()}, Explained: make(map[string]bool)}
	for _, r := range o.readers(o.program) {
		if r.service == "payments" {
			action.Release = append(action.Release, r.name)
		}
	}
	for word, consumer := range map[string]string{"direct": performer, "buy": cashier, "dues": collector} {
		if o.shopPays(word) {
			action.Release = append(action.Release, o.program.nameOf(consumer))
		}
	}
	for i, one := range o.bank.statement() {
		if one.key == "" {
			action.Explained[objectOf(i)] = true
		}
	}
	return o.reconcile(action)
}
