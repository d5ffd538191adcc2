package world

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/money/partly"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/erasure"
	"github.com/oncebox/oncebox/internal/roles"
	sagaletter "github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// operator looks after one database. Every action comes from the advice of package repair, or from the runbook. The operator
// finds out whether a premise is true as a person would: from the books and the bank's statement.
type operator struct {
	*world
	db    *database
	store *roles.Store
	// how has "unsure" if the operator does not look at the bank where oncebox offers to repeat a call.
	how words
}

var byAnn = repair.Order{Who: "ann", Why: "as advised"}

// most is more than any story has of letters, records or sagas.
const most = 1000

func (w *world) operatorAt(db *database, how words) operator {
	return operator{world: w, db: db, store: w.site.Store(db.number), how: how}
}

// attend follows the advice for all that is stuck.
func (w *world) attend(s step) {
	for _, db := range w.databases {
		if db.away {
			continue
		}
		o := w.operatorAt(db, s.Words)
		for _, need := range o.needs() {
			o.tell("stuck in database %d: %v", db.number, need)
			o.follow(need)
		}
	}
}

func (o operator) needs() []triage.Need {
	facts, err := triage.Gather(context.Background(), o.store, store.ReportsCurrent)
	check(err)
	return facts.Needs()
}

func (o operator) follow(need triage.Need) {
	advice := repair.ForNeed(need)
	o.choose(advice.Remedies, func(premise repair.Premise) bool {
		switch premise {
		case repair.IfCauseFixed:
			return o.ledger.isFixed(need.Whose)
		case repair.IfMadeUp:
			if r, runs := o.reader(need.Whose); runs && !o.giveUpLost(r) {
				o.faults = append(o.faults, fault{vanished, "a loss is reported where none was", need.String()})
			}
			return true
		case repair.IfReplayed:
			isReplayed := o.isReplayed()
			if isReplayed {
				o.beforeTheEnd()
			}
			return isReplayed
		}
		return premise == repair.IfNothingLost // every restore of a story is declared
	})
	if !o.db.restoredFrom.IsZero() { // the procedure decides nothing before the restore's end
		return
	}
	if need.Kind == triage.StaleEntities { // they were just late, so the sender only sends the current state
		o.price(step{Verb: "price", Name: o.ledger.freshNumber()})
	}
	switch look := advice.Look.(type) {
	case repair.ListLetters:
		for _, one := range o.letters(look) {
			o.decideLetter(one)
		}
	case repair.ListParked:
		check(look.Each(context.Background(), o.store, func(one store.ParkedMessage) bool {
			o.decideParked(one)
			return true
		}))
	case repair.ListRecords:
		records, err := o.store.Repairs.ListRecords(context.Background(), look.Query, most)
		check(err)
		for _, one := range records {
			o.decideRecord(one.ClaimID)
		}
	case repair.ListSagas:
		instances, err := o.store.Sagas.ListSagas(context.Background(), look.Saga, store.SagasParked, 0, most)
		check(err)
		for _, one := range instances {
			o.decideSaga(one)
		}
	}
}

// choose does the first advice whose premise is true, and reports whether there was one. holds may make a premise true.
func (o operator) choose(choices []repair.Advice, holds func(repair.Premise) bool) bool {
	i := slices.IndexFunc(choices, func(one repair.Advice) bool { return one.If == "" || holds(one.If) })
	if i >= 0 {
		o.do(choices[i].Action)
	}
	return i >= 0
}

// do carries an action out. A refusal is no fault: if it lasts, `oncebox stuck` does not become empty.
func (o operator) do(action repair.Action) {
	var err error
	var letters repair.LetterResult
	switch ctx := context.Background(); a := action.(type) {
	case repair.Redrive:
		a.Order = byAnn
		letters, err = a.Do(ctx, o.store)
	case repair.Book:
		a.Order = byAnn
		letters, err = a.Do(ctx, o.store)
	case repair.Drop:
		a.Order = byAnn
		letters, err = a.Do(ctx, o.store)
	case repair.ChangeParked:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.Resolve:
		a.Order = byAnn
		if _, err = a.Do(ctx, o.store); errors.Is(err, repair.ErrNeedsResult) { // it is booked by hand by now
			a.WithoutResult = true
			_, err = a.Do(ctx, o.store)
		}
	case repair.DecideSagas:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.DecideRestoredSagas:
		a.Order, a.Others = byAnn, o.others
		_, err = a.Do(ctx, o.store)
	case repair.PauseConsumer:
		a.Order = byAnn
		var paused repair.Paused
		paused, err = a.Do(ctx, o.store)
		o.ledger.notePause(a.Consumer, err == nil)
		o.ledger.warned[a.Consumer] = strings.Contains(paused.ForSagas(paused.Now), " back when ")
	case repair.ResumeConsumer:
		a.Order = byAnn
		o.ledger.notePause(a.Consumer, false)
		_, err = a.Do(ctx, o.store)
	case repair.AcknowledgeLoss:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.RetireConsumer:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.BeginRestore:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.EndRestore:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
		defer o.afterRestore()
	case erasure.Action:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.RunJob:
		a.Order = byAnn
		_, err = a.Do(ctx, o.store)
	case repair.Sweep:
		_, err = a.Do(ctx, o.store)
	default:
		panic(fmt.Sprintf("the operator can't do %q", repair.Line(action)))
	}
	for _, one := range letters.Refused {
		err = errors.Join(err, one.Err)
	}
	o.tellCommand(action, err)
}

func (o operator) tellCommand(action repair.Action, refusal error) {
	if o.tell("$ %s", repair.Line(action)); refusal != nil {
		o.tell("it fails: %v", refusal)
	}
}

func (o operator) sweep() {
	if !o.db.away {
		o.do(repair.Sweep{})
	}
}

// decideParked leaves a message to the relay, unless that has given it up.
func (o operator) decideParked(one store.ParkedMessage) {
	if !one.Dead {
		return
	}
	id := idIn(one.Payload)
	if !o.ledger.is(refused, id) {
		o.ledger.trespass(fault{needless, "the relay gives an event up", id + ": " + one.Error})
	}
	o.choose(repair.ForParked(one), func(premise repair.Premise) bool {
		return premise == repair.IfCauseFixed && o.ledger.isFixed(eventsOf(id))
	})
}

// letter is a dead letter as a person reads it.
type letter struct {
	store.Forecast
	intent *intent
	// effect is what its handler books.
	effect string
}

// letters returns those of the consumers that still run, in the order in which the command would redrive them.
func (o operator) letters(which repair.ListLetters) (all []letter) {
	ctx := context.Background()
	forecasts, err := which.Find(ctx, o.store, most)
	check(err)
	slices.Reverse(forecasts)
	triage.SortForRedrive(forecasts)
	for _, one := range forecasts {
		whole, err := o.store.Repairs.FindLetter(ctx, one.Letter.ID)
		r, runs := o.reader(one.Letter.Consumer.Name)
		if err != nil || !runs {
			continue
		}
		one.Letter = whole
		read := letter{one, o.ledger.intent(o.idOf(whole)), r.effectOf(whole.Metadata)}
		o.noteLetter(r, read)
		all = append(all, read)
	}
	return all
}

// idOf returns that of a letter's intent. An answer without a result shows it only by its instance.
func (o operator) idOf(one store.StoredLetter) string {
	id := idIn(one.Payload)
	if step, named := sagaletter.StepOf(one.Reason); named && id == "" {
		instance, _ := o.store.Sagas.FindSaga(context.Background(), step.Instance) // it may be swept
		id = instance.Key.ID
	}
	return id
}

func (l letter) only() repair.Letters { return repair.Letters{IDs: [][16]byte{l.Letter.ID}} }

func (o operator) decideLetter(l letter) {
	o.tell("letter of %s: %s, %s: %s", lineOf(l.effect, l.intent.Name), l.Letter.Class, l.Prospect, l.Letter.Reason)
	if o.ledger.work[o.db.number].givenUp[lineOf(l.effect, l.intent.Name)] {
		o.do(repair.Drop{Letters: l.only()})
		return
	}
	undoing, err := triage.UndoingOf(context.Background(), o.store, l.Letter)
	check(err)
	advice := repair.ForLetter(o.store, l.Forecast, undoing)
	if _, onlyLooks := advice.Action.(repair.Inspect); onlyLooks {
		return
	}
	if due := (movement{kind: movementOf(l.effect), id: l.intent.Name}); advice.If == repair.IfNoEffect && o.isHalfPaid(due) && !o.finishByHand(due) {
		return
	}
	if _, ok := advice.Action.(repair.ShowRecord); ok {
		o.decideByRunbook(l)
		return
	}
	done := o.choose([]repair.Advice{advice}, func(premise repair.Premise) bool {
		switch premise {
		case repair.IfCauseFixed, repair.IfKeyFixed:
			return o.canRun(l)
		case repair.IfNoEffect:
			return o.canRun(l) && !o.hasEffect(l.effect, l.intent)
		case repair.IfBookedByHand, repair.IfTakenBack:
			o.putRight(l)
			return true
		}
		return premise == repair.IfSentAgain || premise == repair.IfNotRenamed // each reuse of a key is a retry
	})
	if !done && advice.If == repair.IfNoEffect && o.hasEffect(l.effect, l.intent) {
		o.bookByHand(l.effect, l.intent)
		o.do(repair.Drop{Letters: l.only()})
	}
}

// decideByRunbook is for the forecasts whose advice is only to look at the record.
func (o operator) decideByRunbook(l letter) {
	switch due := (movement{kind: movementOf(l.effect), id: l.intent.Name}); {
	case l.Prospect == store.WindowOver:
		o.do(repair.Redrive{Letters: l.only()})
	case l.Prospect != store.PartlyDone:
	case o.isTakenBack(due.id):
		o.do(repair.Drop{Letters: l.only()})
	case o.isHalfPaid(due) && !o.finishByHand(due):
	case o.hasEffect(l.effect, l.intent):
		o.bookByHand(l.effect, l.intent)
		o.do(repair.Drop{Letters: l.only()})
	case o.canRun(l):
		o.do(repair.Redrive{Letters: l.only(), AsNew: true})
	}
}

// canRun reports whether the cause of a letter is fixed.
func (o operator) canRun(l letter) bool {
	var sent order
	_ = json.Unmarshal(l.Letter.Payload, &sent) // other messages have no format
	hasHandler := o.program.credits || !l.intent.Has("credit")
	return o.ledger.isFixed(l.intent.Name) && o.ledger.isReadable(sent) && hasHandler && !o.bank.isAway()
}

// movementOf returns what an effect is at the bank, or "".
func movementOf(effect string) string {
	return map[string]string{"paying": "charge", "charge": "charge", "refund": "refund"}[effect]
}

func (w *world) hasEffect(effect string, of *intent) bool {
	if kind := movementOf(effect); kind != "" {
		return w.bank.has(kind, of.Name)
	}
	return w.isBooked(effect, of)
}

func (w *world) isBooked(effect string, of *intent) bool {
	return slices.ContainsFunc(w.databases, func(db *database) bool { return slices.Contains(w.books(db), lineOf(effect, of.Name)) })
}

// bookByHand adds a line, unless the books have it.
func (w *world) bookByHand(effect string, of *intent) {
	if w.isBooked(effect, of) {
		return
	}
	w.noteHandwork(effect, of)
	service := "payments"
	if movementOf(effect) == "" {
		service = "depot"
	}
	work := &w.ledger.work[w.homes[service].number]
	work.lines = append(work.lines, lineOf(effect, of.Name))
	w.tell("booked by hand: %s", lineOf(effect, of.Name))
}

// compensations has the effect that undoes each step.
var compensations = map[string]string{"reserve": "release", "charge": "refund"}

// stands reports whether a step has taken effect, and is not undone.
func (w *world) stands(step string, of *intent) bool {
	return w.hasEffect(step, of) && !w.hasEffect(compensations[step], of)
}

func (w *world) undoByHand(step string, of *intent) {
	if step == "charge" && w.bank.has(feeOf+"charge", of.Name) && !w.bank.has(feeOf+"refund", of.Name) {
		w.bank.moveByHand(feeOf+"refund", of.Name)
	}
	if !w.stands(step, of) {
		return
	}
	if step == "charge" {
		w.bank.moveByHand("refund", of.Name)
	}
	w.bookByHand(compensations[step], of)
}

// putRight is for an answer or an event that its saga has missed. The payment of a transfer is its charge.
func (o operator) putRight(l letter) {
	if o.isBooked("confirm", l.intent) {
		return
	}
	if l.effect == "answering" {
		o.undoByHand("reserve", l.intent)
	}
	o.undoByHand("charge", l.intent)
}

// decideSaga waits until the receivers have nothing left to do for a purchase.
func (o operator) decideSaga(one store.Saga) {
	of := o.ledger.intent(one.Key.ID)
	o.tell("saga %s: %s at %s, undoing %t: %s", of.Name, one.Status, one.Step, one.Undoing, one.Reason)
	unknown, _ := o.store.Resolver.Unresolved(context.Background(), o.program.nameOf(performer), 0, 0, most) // it fails if the shop has none
	for _, record := range unknown {
		o.decideRecord(record.ClaimID)
	}
	hasPause := slices.ContainsFunc(o.readers(o.program), func(r reader) bool { return o.ledger.isPaused(r.name) }) // a replaced consumer stays paused
	if len(unknown) > 0 || !o.isAllUp() || hasPause || !o.ledger.isFixed(of.Name) || o.hasOpenCommand(of) {
		return
	}
	choices, err := saga.NewOperator(o.store.Sagas).Choices(context.Background(), one.ID)
	check(err)
	premise := repair.IfCauseFixed
	_, isCommand := compensations[one.Step]
	switch charge := (movement{kind: "charge", id: of.Name}); {
	case one.Step == "charge" && partly.IsReason(one.Reason) && !one.Undoing:
		if premise = repair.IfGivenUp; o.isHalfPaid(charge) && o.finishByHand(charge) {
			premise = repair.IfBookedByHand
		}
	case isCommand && one.Undoing && (one.Status == store.SagaCompensationFailed || partly.IsReason(one.Reason) || o.hasLostAnswer(one)):
		o.undoByHand(one.Step, of)
		premise = repair.IfBookedByHand
	case isCommand && one.Undoing && strings.HasSuffix(one.Reason, "never had the command, retry") && !o.hasEffect(one.Step, of): // it may still come
	case isCommand && one.Undoing != o.stands(one.Step, of):
		premise = repair.IfBookedByHand
	case isCommand && o.hasEffect(one.Step, of) && !one.Undoing: // it was undone in what a restore has lost
		premise = repair.IfGivenUp
	case isCommand && !one.Undoing && strings.HasSuffix(one.Reason, "if it never came, turn back"):
		premise = repair.IfGivenUp
	case !isCommand && one.Awaiting && strings.Contains(one.Reason, "may have been compensated") && o.stands("reserve", of):
	case !isCommand && strings.Contains(one.Reason, "has lost its step there") && !o.stands("reserve", of):
		premise = repair.IfGivenUp
	case !isCommand && one.Awaiting && len(of.paid) < of.payments():
		premise = repair.IfGivenUp
	case !isCommand && one.Awaiting:
		premise, of.passedByHand = repair.IfBookedByHand, true
	}
	if !o.choose(repair.ForSagas(choices, one), func(asked repair.Premise) bool { return asked == premise }) {
		o.tell("nothing is offered if %s: %v", premise, errors.Join(choices.Retry.Err, choices.TurnBack.Err, choices.MarkDone.Err))
	}
}

// hasLostAnswer reports whether a step is without an answer once more, after the operator has retried it for that reason.
func (o operator) hasLostAnswer(one store.Saga) bool {
	log, err := o.store.Sagas.SagaLog(context.Background(), one.ID, most)
	check(err)
	unanswered := slices.DeleteFunc(log, func(entry store.SagaEntry) bool {
		return entry.Step != one.Step || entry.Undoing != one.Undoing || !strings.Contains(entry.Reason, "its answer is lost")
	})
	return strings.Contains(one.Reason, "its answer is lost") && len(unanswered) > 1
}

// hasOpenCommand reports whether a receiver has not read a command, retries one, does not know the outcome of one, or has a
// letter of this purchase.
func (w *world) hasOpenCommand(of *intent) bool {
	ctx := context.Background()
	return slices.ContainsFunc(receivers, func(r reader) bool {
		o := w.operatorAt(w.homes[r.service], nil)
		unknown, _ := o.store.Resolver.Unresolved(ctx, r.name, 0, 0, 1) // it may have no records
		deferred, err := triage.DeferralsOf(ctx, o.store)
		check(err)
		letters := o.letters(repair.ListLetters{Selection: triage.Selection{Consumer: r.name}})
		return len(w.site.Unread(r.name, r.topic)) > 0 || len(unknown) > 0 ||
			slices.ContainsFunc(deferred, func(one store.Deferrals) bool { return one.Consumer == r.name && one.Messages > 0 }) ||
			slices.ContainsFunc(letters, func(l letter) bool { return l.intent == of })
	})
}

// giveUp drops the oldest letter of a consumer whose handler has failed, and has had no effect.
func (w *world) giveUp(s step) {
	r, ok := w.reader(s.Name)
	if !ok || w.homes[r.service].away || w.omitted.lets(failureIsRetried, r.name == "paying" && w.setup.Has("retry-failure")) {
		return
	}
	o := w.operatorAt(w.homes[r.service], nil)
	for _, l := range o.letters(repair.ListLetters{Selection: triage.Selection{Consumer: r.name, Prospect: store.Runs}}) {
		hasFailed := l.Letter.Class == dedup.ClassPermanent || l.Letter.Class == dedup.ClassExhausted
		if !hasFailed || triage.FlawOf(l.Letter) == triage.NoHandler || w.hasEffect(l.effect, l.intent) {
			continue
		}
		o.do(repair.Drop{Letters: l.only()})
		l.intent.final = true
		givenUp := w.ledger.work[o.db.number].givenUp
		givenUp[lineOf(l.effect, l.intent.Name)] = true
		if r.name == "billing" && !w.program.rebuilt && w.invoices()[l.intent.Name] == 0 {
			givenUp[lineOf("invoice", l.intent.Name)] = true
		}
		return
	}
}

// cancel turns a running purchase back, as its customer has asked.
func (w *world) cancel(s step) {
	shop := w.homes["shop"]
	if shop.away || !shop.restoredFrom.IsZero() {
		return
	}
	o := w.operatorAt(shop, nil)
	running, err := o.store.Sagas.ListSagas(context.Background(), w.ledger.intent(s.Name).saga(), store.SagasLive, 0, most)
	check(err)
	for _, one := range running {
		if one.Key.ID == s.Name && one.Status == store.SagaRunning {
			w.ledger.mark(rejected, s.Name)
			o.do(repair.DecideSagas{Verb: repair.TurnSagaBack, Instances: []dedup.ClaimID{one.ID}})
		}
	}
}

// erase erases the customer of an order. With "drop", that gives up what waits of it.
func (w *world) erase(s step) {
	one, shop := w.ledger.intent(s.Name), w.homes["shop"]
	if one.Verb != "send" || shop.away {
		return
	}
	person, err := erasure.NewPerson([]string{one.email()})
	check(err)
	if s.Has("drop") {
		w.noteErasure(one)
	}
	w.operatorAt(shop, nil).do(erasure.Action{Erase: repair.Erase{Drop: s.Has("drop")}, Person: person})
}

func (w *world) pause(s step) {
	if r, ok := w.reader(s.Name); ok && !w.homes[r.service].away && !w.omitted.lets(pauseNeedsService, w.isLoop(r)) {
		w.operatorAt(w.homes[r.service], nil).do(repair.PauseConsumer{Consumer: r.name})
		w.pass(servicestate.ObeyedWithin + time.Second)
	}
}

// resume ends all pauses.
func (w *world) resume(step) {
	for _, r := range w.readers(w.program) {
		if db := w.homes[r.service]; !db.away && w.ledger.isPaused(r.name) {
			w.operatorAt(db, nil).do(repair.ResumeConsumer{Consumer: r.name})
		}
	}
}
