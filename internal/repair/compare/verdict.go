package compare

import "github.com/oncebox/oncebox/dedup"

// Verdict is how a record and a provider differ.
type Verdict string

// The verdicts; [Verdict.Advice] says what each means.
const (
	Unrecorded  Verdict = "unrecorded"
	Repeated    Verdict = "repeated"
	Unequal     Verdict = "unequal"
	Unchecked   Verdict = "unchecked"
	Reversed    Verdict = "reversed"
	Declined    Verdict = "declined"
	Pending     Verdict = "pending"
	Unclear     Verdict = "unclear"
	Missing     Verdict = "missing"
	Absent      Verdict = "absent"
	Lacking     Verdict = "lacking"
	Held        Verdict = "held"
	Compensated Verdict = "compensated"
	Finished    Verdict = "finished"
	Unbooked    Verdict = "unbooked"
)

// Verdicts returns all verdicts.
func Verdicts() []Verdict {
	return []Verdict{Unrecorded, Repeated, Unequal, Unchecked, Reversed, Declined, Pending, Unclear, Missing, Absent, Lacking, Held, Compensated, Finished, Unbooked}
}

// Advice explains the verdict and what to do about it.
//
// Invariant: but for [Lacking], it never advises releasing a record or paying again. A missing row does not prove that nothing happened.
func (v Verdict) Advice() string {
	return map[Verdict]string{
		Unrecorded: "took effect at the provider, but is not completed here. --finish has its handler book it. --apply completes those that the export proves, " +
			"and runs no handler: you book them, and a saga gets no result to refund. Do not release the record",
		Repeated: "one call has several effects at the provider. Check each; refund one only if it is a second payment that has not been refunded yet",
		Unequal: "has another amount or currency at the provider than the handler has stated. It may be captured in part, or the export may lack a part. " +
			"Check with the provider, and book what has moved; do not pay again",
		Unchecked: "states an amount that the export can't confirm, so --apply leaves it. Take an export with the amount, or give --ignore-amounts",
		Reversed:  "was refunded, returned or charged back, in whole or in part, but not by a call that was compared. Find out why, and book it; do not pay or refund again",
		Declined: "completed here, declined or cancelled at the provider. Check whether your books have it as paid; a saga that has turned back for it needs nothing. " +
			"Do not pay again, since a later try may have succeeded",
		Pending: "is in progress at the provider, or only authorized. Compare again with a later export; do not release the record, or pay again",
		Unclear: "the export does not show the payment's status, or which call of a step made it. Check with the provider; do not release the record, or pay again",
		Missing: "confirmed by the provider before --until, and not in the export. Its handler may not send the reference, or the export may begin later than --since. " +
			"Check with the provider; do not pay again",
		Absent:      "confirmed by the provider, and not in the export, which may be too old or incomplete. Use --until to say where its data ends; do not pay again",
		Lacking:     "held by a restore, and every effect in the export belongs to another record. --finish or --apply lets it run, and redrives its message",
		Held:        "held by a restore, and the export proves neither that it is done nor that it is lacking. Do not release the record before you know",
		Compensated: "a saga is on its way forward, but the run that a restore has lost has undone this step. --finish or --apply turns it back; then compare again",
		Finished:    "has reached the provider, which still knows its key. --finish runs its handler again: that gets the first answer, and books it. Do not book it yourself",
		Unbooked: "paid, not booked, and its handler can't run again. Book it by hand, and then complete its record; `oncebox stuck` lists it until then. " +
			"A saga gets no result that way, so a refund that it owes is yours to make too",
	}[v]
}

// Done says what was done about differences of this verdict that are resolved, or is empty if [Verdict.Advice] still holds.
func (v Verdict) Done() string {
	return map[Verdict]string{
		Lacking:     "never paid, and now released. Each runs, unless its saga has turned back",
		Compensated: "turned back, as the run that a restore has lost was. Compare again",
		Finished:    "reached the provider, and now runs again with its keys: the handler gets the first answer, and books it. Do not book it yourself",
	}[v]
}

// MaxObjects bounds the ids that a difference names.
const MaxObjects = 20

// Difference is a mismatch for one call of an intent, across all its generations.
type Difference struct {
	// What classifies the mismatch.
	What Verdict
	// Claim and Consumer are those of the record.
	Claim    dedup.ClaimID
	Consumer string
	// Saga is the instance that the record belongs to, or zero. A difference of an instance itself has no claim.
	Saga dedup.ClaimID
	// Step and Operation name the call, Reference is that of its latest generation.
	Step, Operation, Reference string
	// Objects are the ids in the export, up to [MaxObjects]; "?" where it names none.
	Objects []string
	// Stated is the handler's amount and Reported the export's, as in "12.50 EUR". Each is empty if it is not known.
	Stated, Reported string
}
