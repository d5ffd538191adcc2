package repair

import (
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/money/partly"
	"github.com/oncebox/oncebox/internal/roles"
	sagaletter "github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// ForLetter returns the next step for a dead letter, by its forecast and by what [triage.UndoingOf] has found.
func ForLetter(st *roles.Store, one store.Forecast, saga triage.Undoing) Advice {
	which := Letters{IDs: [][16]byte{one.Letter.ID}}
	switch {
	case !isAfterTurning(one):
	case len(saga.Pending) > 0:
		return Advice{Action: Inspect{ViewSaga, saga.Instance.String()}}
	case len(saga.Undone) > 0:
		return Advice{IfTakenBack, Drop{Letters: which}}
	}
	return forLetters(st, one, which)
}

// isAfterTurning reports whether a letter is an event that has come after its instance had turned back.
func isAfterTurning(one store.Forecast) bool {
	return sagaletter.Says(one.Letter.Reason, sagaletter.ErrLateEvent) && !sagaletter.Says(one.Letter.Reason, sagaletter.ErrSecondEvent)
}

// isLeftHalfDone reports whether a letter is a command that has failed between its calls, and whose compensation has come.
func isLeftHalfDone(one store.Forecast) bool {
	return one.Prospect == store.Undone && partly.IsReason(one.Letter.Reason)
}

// forLetters returns the next step for letters that are like this one.
func forLetters(st *roles.Store, one store.Forecast, which Letters) Advice {
	if waitsForBooking(one) && CanBook(st) {
		return Advice{IfCauseFixed, Book{Letters: which}}
	}
	if sagaletter.IsMissed(one.Letter.Reason) || isOldEvent(one) || isLeftHalfDone(one) {
		return Advice{IfBookedByHand, Drop{Letters: which}}
	}
	if one.Prospect == store.Runs && parked.IsForeign(one.Letter.Reason) {
		return Advice{IfNotRenamed, Drop{Letters: which}}
	}
	switch one.Prospect {
	case store.AlreadyDone, store.Undone:
		return Advice{Action: Drop{Letters: which}}
	case store.KeyTaken:
		return Advice{IfSentAgain, Drop{Letters: which}}
	case store.NoKey:
		return Advice{IfKeyFixed, runAgain(st, which, false)}
	case store.TooOld:
		if one.Letter.Class == dedup.ClassKeyReused { // a run would take the key of the other message
			return Advice{IfSentAgain, Drop{Letters: which}}
		}
		if isOldCommand(one) { // its receiver refuses it, also as new
			return Advice{Action: Drop{Letters: which}}
		}
		return Advice{IfNoEffect, runAgain(st, which, true)}
	case store.OutcomeUnknown, store.InProgress, store.PartlyDone, store.WindowOver:
		return Advice{Action: ShowRecord{one.Letter.ClaimID}}
	default:
		return Advice{IfCauseFixed, runAgain(st, which, false)}
	}
}

// ForCause returns the next step for letters of one cause and forecast, of which first is one. It is [ListLetters] if each
// must be judged by itself.
func ForCause(st *roles.Store, first store.Forecast, which Letters) Advice {
	advice := forLetters(st, first, which)
	if first.Prospect == store.AlreadyDone || advice.If == IfCauseFixed && first.Prospect != store.Unsendable {
		return advice
	}
	return Advice{Action: ListLetters{which.Selection}}
}

// LetterActions returns all that can be done with letters that are like this one, whether it is advisable or not.
func LetterActions(st *roles.Store, one store.Forecast, which Letters) []LetterAction {
	drop := Drop{Letters: which}
	switch {
	case one.Prospect.Sent():
		return []LetterAction{runAgain(st, which, false), drop}
	case one.Prospect.OnlyAsNew():
		return []LetterAction{drop, runAgain(st, which, true)}
	case waitsForBooking(one) && CanBook(st):
		return []LetterAction{Book{Letters: which}, drop}
	}
	return []LetterAction{drop}
}

// flawWords say what is wrong with a message that could not be read, what makes its redrive run, and the reason for that.
var flawWords = map[triage.Flaw]struct{ is, remedy, why string }{
	triage.NoHandler: {"The consumer had no handler for its type.",
		"deploy a handler or an alias for the type, or put the type in Ignore if it is not for this consumer", "type is known now"},
	triage.UnclearType: {"The consumer could not tell its type.",
		"have the producer send it again with its type, and drop this one; or deploy a TypeOf or an alias that tells the type", "type is clear now"},
	triage.Undecodable: {"Its payload is damaged, or in a format that the consumer does not read.",
		"have the producer send it again, and drop this one; or if the format is meant, deploy a Decode for the type", "format is read now"},
	triage.Misfit: {"A field of its payload has another kind of value than the consumer's type.",
		"have the producer send it again corrected, and drop this one; or deploy a type whose field takes that value", "field fits now"},
	triage.MissingKey: {"It lacks a value from which its key or its version is made.",
		"have the producer send it again with that value, and drop this one; or if it has another name, deploy a consumer that reads that", "key is found now"},
	triage.OtherFlaw: {"The consumer could not read it, or found no key.",
		"have the producer send it again corrected, and drop this one; or deploy a consumer that can read it", "it is readable now"},
}

// lateCopy is the risk of redriving any message that could not be read.
const lateCopy = "If it is a late copy of a message that the consumer has forgotten since, a redrive repeats that effect."

// LetterText words the advice of [ForLetter] for a letter. The command comes last, for easy copying, and suggests a reason.
func LetterText(advice Advice, letter store.StoredLetter) string {
	if _, ok := advice.Action.(ShowRecord); ok {
		return "find out whether it has taken effect: " + Line(advice.Action)
	}
	if _, ok := advice.Action.(Inspect); ok {
		return "undo nothing yourself while its saga is still undoing: " + Line(advice.Action)
	}
	text := map[Premise]struct{ first, why string }{
		"":             {"", "nothing is left to do"},
		IfCauseFixed:   {"fix the cause, then: ", "cause is fixed"},
		IfKeyFixed:     {flawWords[triage.OtherFlaw].remedy + ", then: ", flawWords[triage.OtherFlaw].why},
		IfSentAgain:    {"unless it is a retry, have it sent again with a key of its own, then: ", "sent again"},
		IfNotRenamed:   {"redrive it only if this is that consumer's new name; if not: ", "for another consumer"},
		IfBookedByHand: {"put the books right by hand, then: ", "put right by hand"},
		IfTakenBack:    {"repeat nothing that its saga has undone; if that does not cover what the event reports, take back the rest; then: ", "taken back"},
		IfNoEffect:     {"it may have been handled long ago: look for its effect; if there is none: ", "has no effect"},
	}[advice.If]
	if words, ok := flawWords[triage.FlawOf(letter)]; ok && (advice.If == IfKeyFixed || advice.If == IfCauseFixed) {
		text.first, text.why = words.remedy+", then: ", words.why
	}
	return fmt.Sprintf("%s%s --why %q", text.first, Line(advice.Action), text.why)
}

func waitsForBooking(one store.Forecast) bool {
	return one.Prospect == store.OutcomeUnknown && parked.IsUnbooked(one.Letter.Reason)
}

func isOldCommand(one store.Forecast) bool {
	return one.Prospect == store.TooOld && sagaletter.Says(one.Letter.Reason, sagaletter.ErrOldCommand)
}

func isOldEvent(one store.Forecast) bool {
	return one.Prospect == store.TooOld && sagaletter.Says(one.Letter.Reason, sagaletter.ErrOldEvent)
}

// Words describes a prospect, in wording that fits one letter or many.
type Words struct {
	// Short follows a number: "365 will run".
	Short string
	// Why explains the prospect and the next step, in full sentences.
	Why string
}

var prospectWords = map[store.Prospect]Words{
	store.Runs:             {"will run", "Nothing has taken effect yet."},
	store.RunsWithSameKeys: {"will run with the same provider keys", "The provider recognises the earlier call, and does not repeat its effect."},
	store.WindowOver:       {"will come back as unknown", "The provider may have forgotten the earlier call, so it is not made again."},
	store.NoKey:            {"will come back unless the consumer is changed", flawWords[triage.OtherFlaw].is + " " + lateCopy},
	store.AlreadyDone:      {"will stay: already done", "Another message or an operator has completed it, or a compensation has cancelled it. It can be dropped."},
	store.PartlyDone:       {"will stay: could charge twice", "A call to a provider may have taken effect, and a new run has new keys. Check with the provider first."},
	store.TooOld:           {"will stay: too old to tell", "The consumer may have handled it, and forgotten that. First check whether the effect exists."},
	store.InProgress:       {"will stay: in progress", "A process is running it. Look again when that has ended."},
	store.OutcomeUnknown:   {"will stay: outcome unknown", "It may have taken effect. Find out its outcome first."},
	store.KeyTaken:         {"will stay: key is taken", "The key belongs to another message. If this one is another operation, have it sent with a new key. If it is a retry, a new key would repeat the effect. Then drop it."},
	store.Undone:           {"will stay: compensated", "A compensation relies on the failure, and would not run a second time."},
	store.Unsendable:       {"will stay: can't be sent", "The outbox refuses the message: it has no topic, or is too large. `" + Line(DryRun{Redrive{}}) + "` says why; `--to` names a topic, and `--max-message-bytes` raises the limit."},
	store.Gone:             {"gone", "Another operator has redriven or dropped it."},
}

// UndoneWords are for the letters of which [triage.IsUndone] holds.
var UndoneWords = Words{"will stay: too late, and its saga has undone all", "If the compensations take back what such an event reports, as a refund does, nothing is left to do."}

// WordsOf returns the description of a prospect.
func WordsOf(prospect store.Prospect) Words { return prospectWords[prospect] }

// WordsFor is [WordsOf] for a letter, whose reason may say more about an unresolved record or a saga.
func WordsFor(one store.Forecast) Words {
	switch flaw := triage.FlawOf(one.Letter); {
	case flaw != "" && (one.Prospect == store.NoKey || one.Prospect == store.Runs):
		words := flawWords[flaw]
		return Words{WordsOf(store.NoKey).Short, words.is + " First " + words.remedy + ". " + lateCopy}
	case waitsForBooking(one):
		return Words{"will stay: went through, not booked", "The payment or other call has succeeded, and its writes have failed. Fix the cause, then book it within the provider's window."}
	case one.Prospect == store.AlreadyDone && one.Letter.Class == dedup.ClassIndeterminate:
		return Words{WordsOf(store.AlreadyDone).Short, "If an operator or `reconcile --apply` has completed it, it is paid and not booked until somebody makes its handler's writes. Then it can be dropped."}
	case one.Prospect == store.OutcomeUnknown && parked.IsSuperseded(one.Letter.Reason):
		return Words{"will stay: a later version was applied", "It may have taken effect, and can't run again. Check with the provider, then complete or fail the record."}
	case one.Prospect == store.TooOld && one.Letter.Class == dedup.ClassKeyReused:
		return Words{WordsOf(store.TooOld).Short, "Another message had its key, and that claim may have been swept. If this one is a retry of that, a run repeats the effect, so drop it."}
	case one.Prospect == store.TooOld && one.Letter.Class == dedup.ClassInvalidKey:
		return Words{WordsOf(store.TooOld).Short, "The consumer could not read it, and a readable copy may have run. Fix the consumer, and check whether the effect exists."}
	case one.Prospect == store.Runs && one.Letter.Reason == parked.FailedBefore:
		return Words{WordsOf(store.Runs).Short, "It is a copy of a message that has failed for good, and fails in the same way unless that cause is fixed. If it was sent again with a correction, redrive it. If it is a mere copy, and you have dealt with the first letter, drop it."}
	case one.Prospect == store.TooOld && parked.HasWrittenOutside(one.Letter.Reason):
		return Words{"will stay: has written outside its transaction", "Those writes may have committed, and a run would repeat them. Take them back, and fix the handler first."}
	case isOldEvent(one):
		return Words{"will stay: its instance may be deleted", "No saga has taken it. See whether what it reports must be undone, and then drop the letter. Only if its instance has started since, redrive it with `--as-new`."}
	case one.Prospect == store.Runs && sagaletter.Says(one.Letter.Reason, store.ErrNoSaga) && triage.StepOf(one.Letter) != "":
		return Words{"will run if its instance has started", "Its saga had no instance for it. If that has ended and is deleted, or will never start, a redrive fails again: see whether what it reports must be undone, and then drop the letter."}
	case isOldCommand(one):
		return Words{"will stay: too old to run", "Its compensation may have come, and been forgotten. Drop it. If its saga still waits for it, retry the saga."}
	case sagaletter.Says(one.Letter.Reason, sagaletter.ErrContradicts):
		return Words{"will stay: contradicts an earlier answer", "The saga has acted on the other outcome, and can't make up for that. Compare the receiver's books with the saga's log, put them right, and then drop the letter."}
	case sagaletter.Says(one.Letter.Reason, sagaletter.ErrSwept):
		return Words{"will stay: its instance is deleted", "Nothing shows any more whether the saga has had this outcome. Compare the receiver's books with your own, and then drop the letter."}
	case sagaletter.Says(one.Letter.Reason, sagaletter.ErrAfterUndoing):
		return Words{"will stay: took effect after its undoing", "The saga has turned back from this step, and its effect may still stand. Look at the receiver, undo by hand what is left, and then drop the letter."}
	case sagaletter.Says(one.Letter.Reason, sagaletter.ErrRefusedAfterAll):
		return Words{"will stay: refused, but marked as done", "The saga has gone on without this step's effect. Do the step by hand, or undo the others, and then drop the letter."}
	case isAfterTurning(one):
		return Words{"will stay: too late for its saga", "The instance has turned back. One of its compensations may take back what the event reports: don't do that a second time."}
	case sagaletter.Says(one.Letter.Reason, sagaletter.ErrSecondEvent):
		return Words{"will stay: too late for its saga", "The instance has had another such event. See whether what this one reports must be undone, and then drop the letter."}
	case sagaletter.Says(one.Letter.Reason, sagaletter.ErrNeedless):
		return Words{"will stay: no longer awaited", "The saga has gone on without this answer, and has lost nothing by that. It can be dropped."}
	case one.Prospect == store.AlreadyDone && one.Letter.Class == dedup.ClassIndeterminate && triage.StepOf(one.Letter) != "":
		return Words{"will stay: its outcome is recorded", "Its record says whether it has taken effect, and a redrive does not change that. It can be dropped."}
	case isLeftHalfDone(one):
		return Words{"will stay: partly done, and its saga has turned back", "No compensation takes back the calls that have taken effect. Undo them by hand, unless that is done, and then drop the letter."}
	case one.Prospect == store.Undone && triage.StepOf(one.Letter) != "":
		return Words{"will stay: its saga has undone the step", "The compensation has come, so the command must not run. It can be dropped."}
	}
	return WordsOf(one.Prospect)
}
