package triage

import (
	"slices"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// Words describes a prospect, in wording that fits one letter or many.
type Words struct {
	// Short follows a number: "365 will run".
	Short string
	// Why explains the prospect and the next step, in full sentences.
	Why string
}

var words = map[store.Prospect]Words{
	store.Runs:             {"will run", "Nothing has taken effect yet."},
	store.RunsWithSameKeys: {"will run with the same provider keys", "The provider recognises the earlier call, and does not charge again."},
	store.WindowOver:       {"will come back as unknown", "The provider may have forgotten the earlier call, so it is not made again."},
	store.NoKey:            {"will come back without a key", "The consumer could not read it, or found no key. Fix the consumer first, or have the producer resend it."},
	store.AlreadyDone:      {"will stay: already done", "Another message or an operator has completed it, or a compensation has cancelled it. It can be dropped."},
	store.PartlyDone:       {"will stay: could charge twice", "A call to a provider may have taken effect, and a new run has new keys. Check with the provider first."},
	store.TooOld:           {"will stay: too old to tell", "Its claim may have been swept. First check whether the effect exists."},
	store.InProgress:       {"will stay: in progress", "A worker holds the lease. Look again when it has ended."},
	store.OutcomeUnknown:   {"will stay: outcome unknown", "It may have taken effect. Resolve the record first."},
	store.KeyTaken:         {"will stay: key is taken", "The key belongs to another message. If this one is another operation, have it sent with a new key. If it is a retry, a new key would repeat the effect. Then drop it."},
	store.Undone:           {"will stay: compensated", "A compensation relies on the failure, and would not run a second time."},
	store.Unsendable:       {"will stay: can't be sent", "The outbox refuses the message: it has no topic, or is too large. `oncebox dead redrive --dry-run` says why; `--to` names a topic, and `--max-message-bytes` raises the limit."},
	store.Gone:             {"gone", "Another operator has redriven or dropped it."},
}

// WordsOf returns the description of a prospect.
func WordsOf(prospect store.Prospect) Words { return words[prospect] }

// WordsFor is [WordsOf] for a letter, whose reason may say more about an unresolved record or a saga.
func WordsFor(one store.Forecast) Words {
	switch {
	case Unbooked(one):
		return Words{"will stay: went through, not booked", "The payment or other call has succeeded, and its writes have failed. Fix the cause, then book it within the provider's window."}
	case one.Prospect == store.OutcomeUnknown && parked.IsSuperseded(one.Letter.Reason):
		return Words{"will stay: a later version was applied", "It may have taken effect, and can't run again. Check with the provider, then complete or fail the record."}
	case IsLateEffect(one.Letter):
		return Words{"will stay: took effect after its undoing", "The saga has turned back from this step, and its effect may still stand. Look at the receiver, undo by hand what is left, and then drop the letter."}
	case letter.Says(one.Letter.Reason, letter.ErrRefusedAfterAll):
		return Words{"will stay: refused, but marked as done", "The saga has gone on without this step's effect. Do the step by hand, or undo the others, and then drop the letter."}
	case letter.Says(one.Letter.Reason, letter.ErrLateEvent):
		return Words{"will stay: too late for its saga", "The instance has timed out, turned back or had another such event. See whether what the event reports must be undone, and then drop the letter."}
	case letter.Says(one.Letter.Reason, letter.ErrNeedless):
		return Words{"will stay: no longer awaited", "The saga has gone on without this answer, and has lost nothing by that. It can be dropped."}
	case one.Prospect == store.Undone && StepOf(one.Letter) != "":
		return Words{"will stay: its saga has undone the step", "The compensation has come, so the command must not run. It can be dropped."}
	}
	return WordsOf(one.Prospect)
}

// Unbooked reports whether a letter waits for `oncebox dead book`.
func Unbooked(one store.Forecast) bool {
	return one.Prospect == store.OutcomeUnknown && parked.IsUnbooked(one.Letter.Reason)
}

// Share is a group of letters with the same prospect.
type Share struct {
	// Prospect is common to all Forecasts.
	Prospect  store.Prospect
	Forecasts []store.Forecast
}

// Shares divides forecasts by their prospects, in the order of [store.Prospects].
func Shares(forecasts []store.Forecast) []Share {
	prospects := store.Prospects()
	shares := make([]Share, len(prospects))
	for _, one := range forecasts {
		share := &shares[slices.Index(prospects, one.Prospect)]
		share.Prospect, share.Forecasts = one.Prospect, append(share.Forecasts, one)
	}
	return slices.DeleteFunc(shares, func(one Share) bool { return len(one.Forecasts) == 0 })
}

// Result is the outcome of a redrive.
type Result string

// The results. Each follows a number.
const (
	TookEffect Result = "took effect"
	UnderWay   Result = "under way"
	CameBack   Result = "came back"
)

// ResultOf derives the outcome of a redrive from the intent's current state. A letter without a claim, or whose claim
// has since been deleted, appears as [UnderWay].
func ResultOf(now store.Standing) Result {
	switch {
	case now.Claim != nil && !now.Claim.Failed, now.Record != nil && now.Record.Record.Status == dedup.Completed:
		return TookEffect
	case now.Claim != nil, now.Record != nil && now.Record.Record.Status == dedup.Failed:
		return CameBack
	}
	return UnderWay
}

// Releases reports whether an operator releases the letters of st and sends their messages, since it can't redrive them.
func Releases(st *roles.Store) bool {
	return st.Releasing != nil && st.Outbox == nil
}
