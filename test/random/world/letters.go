package world

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// noteLetter is called for each dead letter that the operator sees. It notes what follows from it, and whether the story gives it a cause.
func (w *world) noteLetter(r reader, l letter) {
	class, message := l.Letter.Class, lineOf(r.name, l.Letter.MessageID)
	switch {
	case !l.intent.holds || w.isLoop(r) || w.isRouted(r):
		w.ledger.passable[message] = lettersArePassed
	case class == dedup.ClassExpired || class == dedup.ClassKeyReused:
		w.ledger.passable[message] = keyHoldsNothing
	}
	if class == dedup.ClassKeyReused || class == dedup.ClassExpired || l.Prospect == store.TooOld { // the latter have no claim to compare with
		w.ledger.work[w.homes[r.service].number].reused[lineOf(r.name, l.intent.Name)] = true
	}
	switch {
	case class == dedup.ClassExpired && movesSagas(r.name):
		l.intent.turnsBack = goneHoldsNothing
	case l.Prospect == store.TooOld && r.topic == topicDepot:
		l.intent.turnsBack = oldCommand
	}
	if !w.hasCause(r, l) {
		w.ledger.trespass(fault{needless, fmt.Sprintf("%s makes a letter of class %s", r.name, class), l.intent.Name + ": " + l.Letter.Reason})
	}
}

// hasCause reports whether the story explains a dead letter.
func (w *world) hasCause(r reader, l letter) bool {
	line, db := lineOf(l.effect, l.intent.Name), w.homes[r.service]
	isOld := l.Letter.FirstAt.Sub(l.intent.sent) >= brokerKeeps // no claim is swept sooner
	var sent order
	_ = json.Unmarshal(l.Letter.Payload, &sent) // other messages have no format
	switch class := l.Letter.Class; {
	case class == dedup.ClassInvalidKey:
		return sent.Format != "" || l.intent.Has("credit")
	case class == dedup.ClassPermanent && l.intent.Has("credit") && triage.FlawOf(l.Letter) == triage.NoHandler: // it holds its key
		return true
	case class == dedup.ClassKeyReused:
		return r.topic == topicOrders && slices.ContainsFunc(w.ledger.copies, func(one sentCopy) bool { return one.of == l.intent && one.cents != orderCents })
	case class == dedup.ClassExpired:
		return isOld || r.topic == topicOrders && w.program.rekeyed && len(db.restores) > 0
	case class == dedup.ClassIndeterminate:
		return isOld || w.ledger.is(doubted, line) || w.ledger.is(failed, line)
	case parked.IsForeign(l.Letter.Reason): // its addressee has been silent
		return mentions(w.story, "pause") || w.program.replaced
	case movesSagas(r.name): // it has come too late
		return isOld || w.mayTurnBack(l.intent, usage{})
	}
	return isOld && slices.Contains(receivers, r) || w.ledger.is(failed, line) || w.ledger.is(upset, line)
}

// noteHandwork is called for each line that the operator books. Only a payment or a compensation that has met a fault may need that.
func (w *world) noteHandwork(effect string, of *intent) {
	hasCause := func(effect string) bool {
		line := lineOf(effect, of.Name)
		return w.ledger.is(doubted, line) || w.ledger.is(failed, line) || w.ledger.lost[line]
	}
	// A refund needs the result of its charge. One that is partly done has none, nor one that was completed by hand.
	lacksResult := of.Has("split") && hasCause("charge") || slices.Contains(w.ledger.work[w.homes["payments"].number].lines, lineOf("charge", of.Name))
	// A receiver that has refused a command may accept it in the replay after its restore, when the saga has turned back.
	isAcceptedLate := slices.ContainsFunc(receivers, func(r reader) bool {
		return effect == map[string]string{"stock": "release", "till": "refund"}[r.name] && w.ledger.is(rejected, of.Name) && len(w.homes[r.service].restores) > 0
	})
	if !hasCause(effect) && !isAcceptedLate && (effect != "refund" || !lacksResult) && time.Since(of.sent) < brokerKeeps {
		w.ledger.trespass(fault{needless, "a line of " + effect + " must be booked by hand", lineOf(effect, of.Name)})
	}
}

// mayTurnBack reports whether the story gives a purchase a cause for that.
func (w *world) mayTurnBack(one *intent, used usage) bool {
	return w.ledger.is(rejected, one.Name) || !one.isPaidInTime() || used.lets(one.turnsBack, true)
}
