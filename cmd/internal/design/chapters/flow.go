package chapters

import (
	"fmt"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/document"
	"github.com/oncebox/oncebox/internal/design/drawing"
)

// worthDrawing reports whether a picture says more of an action than a small table would.
func worthDrawing(plan design.Plan, action design.Action) bool {
	switch plan.Diagrams {
	case design.AllDiagrams:
		return action.Guard.Is != design.Own
	case design.NoDiagrams:
		return false
	case design.SomeDiagrams:
	}
	enforced := !action.Observes.Is
	switch action.Guard.Is {
	case design.Steps:
		return len(action.Steps) >= 2
	case design.Lease:
		return enforced || len(plan.Actions) > 1
	case design.Transaction: // other kinds get their result at once
		return action.Kind == design.Message && (enforced || len(plan.Actions) > 1)
	}
	return false
}

// requestFlow draws how a request or message is handled, by the rules of package dedup and of its entry point.
func requestFlow(_ design.Plan, action design.Action) document.Drawing {
	f := &flow{said: flowWordsOf(action)}
	f.Title = action.Name + ": handling of " + f.said.start
	if action.Observes.Is {
		f.said.start += ", once enforced"
	}
	f.ask("start", f.said.start, drawing.Start)
	f.ask("new", "key new?", drawing.Question)
	f.way("start", "new", "", drawing.Go)
	f.way("new", "run", "yes", drawing.Go)
	before, answer := "new", "no"
	if action.Fingerprint.Is || action.Kind == design.Request {
		f.next(before, "same", "fingerprint matches?", answer)
		f.leads("same", "no", f.said.reused, drawing.Bad)
		before, answer = "same", "yes"
	}
	f.next(before, "status", "status?", answer)
	f.held(action)
	if action.Guard.Is == design.Lease {
		f.next("status", "take", "take it over", "lease over")
		f.leads("take", "lost", f.said.busy, drawing.Plain)
		f.recovered(action)
	}
	f.Places = append(f.Places, drawing.Place{ID: "run", Text: f.said.run, Tone: drawing.Go})
	for _, one := range f.said.ends {
		f.leads("run", one.when, one.then, one.tone)
	}
	return f.Drawing
}

// flow is a drawing under construction.
type flow struct {
	drawing.Drawing
	said flowWords
}

func (f *flow) ask(id, text string, kind drawing.Kind) {
	f.Places = append(f.Places, drawing.Place{ID: id, Text: text, Kind: kind})
}

func (f *flow) way(from, to, label string, tone drawing.Tone) {
	f.Ways = append(f.Ways, drawing.Way{From: from, To: to, Label: label, Tone: tone})
}

// next adds a question that follows from an answer to the previous one.
func (f *flow) next(from, id, text, answer string) {
	f.ask(id, text, drawing.Question)
	f.way(from, id, answer, drawing.Plain)
}

// leads adds the end state that an answer leads to.
func (f *flow) leads(from, answer, end string, tone drawing.Tone) {
	id := fmt.Sprintf("end_%d", len(f.Places))
	f.Places = append(f.Places, drawing.Place{ID: id, Text: end, Kind: drawing.End, Tone: tone, Right: true})
	f.way(from, id, answer, tone)
}

// held adds the verdicts of dedup.Decide for an existing record.
func (f *flow) held(action design.Action) {
	f.leads("status", "completed", f.said.replay, drawing.Good)
	f.leads("status", "failed", f.said.refusal, drawing.Bad)
	if action.Guard.Is == design.Lease && f.said.unknown != f.said.refusal {
		f.leads("status", "unknown", f.said.unknown, drawing.Bad)
	}
	if action.Renewed.Is && action.Guard.Is == design.Lease {
		f.way("status", "run", "expired", drawing.Go)
	} else {
		f.leads("status", "expired", f.said.expired, drawing.Bad)
	}
	f.leads("status", "running", f.said.busy, drawing.Plain)
}

// recovered is what follows when a record was taken over. What was released has had no effect, and runs
// again whatever the recovery path is.
func (f *flow) recovered(action design.Action) {
	recovery, question, yes := action.Recovery.Is, "released?", "yes"
	switch recovery.Path {
	case design.Repeat:
		question = "released, or within " + design.Lasting(recovery.Window) + "?"
	case design.Ask:
		question, yes = "released? Else look up the outcome", "no effect"
	}
	f.next("take", "again", question, "won")
	if recovery.Path == design.Ask {
		f.leads("again", "succeeded", "COMPLETED", drawing.Good)
		f.leads("again", "refused", "FAILED", drawing.Bad)
		f.leads("again", "unknown", f.said.asked, drawing.Plain)
	} else {
		f.leads("again", "no", f.said.unknown, drawing.Bad)
	}
	f.way("again", "run", yes, drawing.Go)
}

// flowWords are the labels of a flow, worded for the kind of action.
type flowWords struct {
	start, run string
	// What a duplicate gets, by the state of the first attempt. After asked, the outcome is looked up again.
	reused, replay, refusal, unknown, expired, busy, asked string
	ends                                                   []flowEnd
}

// flowEnd is how a run can end.
type flowEnd struct {
	when, then string
	tone       drawing.Tone
}

func flowWordsOf(action design.Action) flowWords {
	switch {
	case action.Kind == design.Request:
		reused := reusedStatus(action)
		said := flowWords{
			start: "a request with a key", run: "run the handler",
			reused: fmt.Sprintf("%d key_reused", reused), replay: "replay: the first answer", refusal: "replay: the first refusal",
			unknown: "409 needs_reconciliation", expired: "410 key_expired", busy: "409 in_progress", asked: "409 needs_reconciliation",
			ends: []flowEnd{
				{"2xx, 3xx", "COMPLETED", drawing.Good}, {"409, 429 …", "released", drawing.Plain},
				{"other 4xx", "FAILED", drawing.Bad}, {"5xx, crash", "next attempt takes over", drawing.Plain},
			},
		}
		if action.Guard.Is == design.Transaction {
			said.run, said.ends[1].then, said.ends[3].then = "run the handler in a transaction", "rolled back", "rolled back"
		}
		return said
	case action.Kind != design.Message: // the program asks, and gets errors
		said := flowWords{
			start: "a call with a key", run: "run the function",
			reused: "error: key reused", replay: "replay: the first answer", refusal: "error: failed before",
			unknown: "error: unresolved", expired: "error: expired", busy: "error: busy", asked: "error: unresolved",
			ends: []flowEnd{
				{"success", "COMPLETED", drawing.Good}, {"permanent error", "FAILED", drawing.Bad},
				{"no effect", "released", drawing.Plain}, {"else, crash", "next attempt takes over", drawing.Plain},
			},
		}
		if action.Guard.Is == design.Transaction {
			said.replay, said.ends = "replay: not run again", []flowEnd{{"success", "COMPLETED", drawing.Good}, {"error, crash", "rolled back", drawing.Plain}}
		}
		return said
	}
	said := flowWords{
		start: "a message with a key", run: "run the handler",
		reused: "dead letter", replay: "replay: only acknowledged", refusal: "dead letter", unknown: "dead letter",
		expired: "dead letter", busy: "redelivered", asked: "redelivered",
		ends: []flowEnd{
			{"success", "COMPLETED", drawing.Good}, {"permanent error", "FAILED, dead letter", drawing.Bad},
			{"no effect", "released, redelivered", drawing.Plain}, {"else, crash", "redelivered", drawing.Plain},
		},
	}
	if action.Recovery.Is.Path == design.Abandon {
		said.unknown = "acknowledged, abandoned"
	}
	if action.Guard.Is == design.Transaction {
		said.run = "run the handler in a transaction"
		said.ends = []flowEnd{
			{"success", "COMPLETED", drawing.Good}, {"permanent error", "FAILED, dead letter", drawing.Bad},
			{"else, crash", "rolled back, redelivered", drawing.Plain},
		}
	}
	return said
}
